package shell

import (
	"bufio"
	"context"
	"slices"
	"strings"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/proc"
)

// upgradedCluster has a leader of release 2.
type upgradedCluster struct {
	cluster
	mounts             []client.MountSession
	listErr, leaderErr error
}

func (c upgradedCluster) MountSessions(context.Context) ([]client.MountSession, error) {
	return c.mounts, c.listErr
}

func (c upgradedCluster) Leader(context.Context) (string, error) { return "m:9200", c.leaderErr }

func (c upgradedCluster) ClusterOf(context.Context, string) (client.Cluster, error) {
	return client.Cluster{Release: "2"}, nil
}

func TestPrintTakeovers(t *testing.T) {
	mount := func(point, release string) []client.MountSession {
		return []client.MountSession{{Host: "h", Point: point, Release: release, Connected: true}}
	}
	const failed = "The takeover of the mount at /failed on this host failed"
	for name, c := range map[string]struct {
		upgradedCluster
		healthy bool
		says    string
		err     error
	}{
		"failed":                    {upgradedCluster{mounts: mount("/failed", "1")}, false, failed, nil},
		"failed in another cluster": {upgradedCluster{mounts: mount("/m", "2")}, true, "", nil},
		"not upgraded":              {upgradedCluster{mounts: mount("/m", "1")}, true, "runs 2, but these mounts run 1: h:/m.", nil},
		"many":                      {upgradedCluster{mounts: slices.Repeat(mount("/m", "1"), 8)}, true, "h:/m, and 3 more.", nil},
		"no superuser":              {upgradedCluster{listErr: syscall.EACCES}, false, failed, nil},
		"no list":                   {upgradedCluster{listErr: syscall.EIO}, false, "", syscall.EIO},
		"no leader":                 {upgradedCluster{mounts: mount("/m", "1"), leaderErr: syscall.EIO}, true, "", nil},
	} {
		var out strings.Builder
		s := &session{out: bufio.NewWriter(&out)}
		s.env.fallbacks = func() []proc.Fallback { return []proc.Fallback{{PID: 7, Point: "/failed"}} }
		healthy, err := s.printTakeovers(t.Context(), c.upgradedCluster)
		if s.out.Flush(); healthy != c.healthy || err != c.err || !strings.Contains(out.String(), c.says) || c.says == "" && out.Len() > 0 {
			t.Errorf("%s: healthy: %t, %v\n%s", name, healthy, err, &out)
		}
	}
}
