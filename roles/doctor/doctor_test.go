package doctor

import (
	"context"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/proc"
	"goosefs/internal/wire/clusterpb"
)

func TestWorkersOnLoopback(t *testing.T) {
	workers := []client.Worker{{Host: "127.0.0.1", Port: 1}, {Host: "localhost", Port: 2}, {Host: "192.0.2.7", Port: 1}}
	if got := onLoopbackAmongOthers(workers); !slices.Equal(got, []string{"127.0.0.1:1", "localhost:2"}) {
		t.Errorf("with a worker on a network: %v", got)
	}
	if got := onLoopbackAmongOthers(workers[:2]); got != nil {
		t.Errorf("on one host: %v", got)
	}
}

// unasked stands for the calls that a test does not expect.
type unasked = Cluster

// upgradedCluster has a leader of release 2.
type upgradedCluster struct {
	unasked
	mounts             []*clusterpb.MountSession
	listErr, leaderErr error
}

func (c upgradedCluster) MountSessions(context.Context) ([]*clusterpb.MountSession, error) {
	return c.mounts, c.listErr
}

func (c upgradedCluster) Leader(context.Context) (string, error) { return "m:9200", c.leaderErr }

func (c upgradedCluster) ClusterOf(context.Context, string) (client.Cluster, error) {
	return client.Cluster{Release: "2"}, nil
}

func TestReportTakeovers(t *testing.T) {
	mount := func(point, release string) []*clusterpb.MountSession {
		return []*clusterpb.MountSession{{Host: "h", Point: point, Release: release, Connected: true}}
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
		d := &checkup{Options: Options{Cluster: c.upgradedCluster, Text: &out}}
		d.Fallbacks = func() []proc.Fallback { return []proc.Fallback{{PID: 7, Point: "/failed"}} }
		healthy, err := d.reportTakeovers(t.Context())
		if healthy != c.healthy || err != c.err || !strings.Contains(out.String(), c.says) || c.says == "" && out.Len() > 0 {
			t.Errorf("%s: healthy: %t, %v\n%s", name, healthy, err, &out)
		}
	}
}

func TestDiagnoseUploads(t *testing.T) {
	for name, c := range map[string]struct {
		bytes      int64
		idle       time.Duration
		said, hint bool
	}{
		"busy": {90, time.Second, false, false}, "small": {10, time.Minute, false, false}, "empty": {0, 2 * time.Hour, false, false},
		"small and old": {10, 2 * time.Hour, true, true}, "large": {30, time.Minute, true, true}, "most of the cache": {90, time.Minute, true, false},
	} {
		problem, hint := diagnoseUploads([]client.Upload{{Path: "/lake/dump", Owner: "bob", Bytes: c.bytes, Idle: c.idle}}, 100)
		if strings.Contains(problem, "/lake/dump, by bob") != c.said || hint != c.hint {
			t.Errorf("%s: %q, hint: %v", name, problem, hint)
		}
	}
}

func TestOpenings(t *testing.T) {
	const named = "security.unverified.networks=10.1.0.0/16 "
	for _, c := range []struct{ address, properties, want string }{
		{"w:1", "", ""},
		{"w:1", "security.tls.mode=REQUIRED", ""},
		{"w:1", "security.tls.mode=optional", "TLS"},
		{"w:1", named + "security.authorization.permission.enabled=false", "Callers Permissions"},
		{"127.0.0.1:1", named, ""},
		{"w:1", named + "network.hosts=m=10.0.0.1,w=127.3.0.2", ""},
		{"w:1", named + "worker.bind.host=localhost", ""},
		{"localhost:1", named + "worker.bind.host=0.0.0.0", "Callers"},
	} {
		properties := map[string]string{}
		for _, p := range strings.Fields(c.properties) {
			name, value, _ := strings.Cut(p, "=")
			properties["goosefs."+name] = value
		}
		var got []string
		for _, o := range openingsOf(Process{"worker", c.address}, properties) {
			got = append(got, strings.Fields(o.problem)[0])
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s with %s: %v, want %s", c.address, c.properties, got, c.want)
		}
	}
}

func TestListsOfMastersMayLag(t *testing.T) {
	members := []client.Master{{JournalAddress: "a:1"}, {JournalAddress: "b:1"}, {JournalAddress: "d:1"}}
	for list, want := range map[string]bool{"a:1,b:1,c:1": true, "a:1,c:1,e:1": false} {
		if got := eachNamesMajority([]Configured{{Value: "a:1,b:1,d:1"}, {Value: list}}, members); got != want {
			t.Errorf("%s: %t", list, got)
		}
	}
}
