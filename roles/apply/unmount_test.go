package apply

import (
	"context"
	"strings"
	"testing"
	"time"

	"goosefs/internal/client"
)

type stuckCluster struct{ fakeCluster }

func (*stuckCluster) Drain(_ context.Context, path string, _ time.Duration, _ func(client.Backlog)) error {
	return &client.StuckError{Path: path, Left: client.Backlog{Mounts: []client.MountBacklog{{Changes: 1, Parked: 1}}}}
}

func TestMountWithStuckChangesStays(t *testing.T) {
	var _ drainer = (*client.FS)(nil)
	c := &stuckCluster{}
	err := Perform(t.Context(), c, []Step{{unmount: true, mount: true, path: "/data"}}, t.Logf)
	if err == nil || !strings.Contains(err.Error(), "goosefs fs unmount --discard /data") || len(c.calls) > 0 {
		t.Errorf("did %v: %v", c.calls, err)
	}
}
