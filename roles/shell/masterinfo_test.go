package shell

import (
	"context"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"

	"github.com/urfave/cli/v2"
)

// startingCluster refuses its first call.
type startingCluster struct {
	cluster
	calls int
}

func (c *startingCluster) Cluster(context.Context) (client.Cluster, error) {
	if c.calls++; c.calls == 1 {
		return client.Cluster{}, syscall.ECONNREFUSED
	}
	return client.Cluster{Leader: "m1:9200"}, nil
}

func TestMasterInfoWaitsForStartingMasters(t *testing.T) {
	s := newStage()
	s.env.leaderWithin = 5 * time.Second
	s.env.open = func(*cli.Context) (cluster, error) { return &startingCluster{cluster: s.cluster}, nil }
	if stdout, stderr, code := s.run("fs", "-Dgoosefs.master.hostname=m1", "masterInfo"); code != 0 {
		t.Errorf("exit %d: %s%s", code, stdout, stderr)
	}
}
