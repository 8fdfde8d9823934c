package shell

import (
	"context"
	"strings"
	"testing"

	"goosefs/internal/client"

	"github.com/urfave/cli/v2"
)

// forgetful is a cluster in which the load of one of two files evicts the other, so many times.
type forgetful struct {
	*fakeCluster
	times int
}

func (f *forgetful) Load(ctx context.Context, info client.Info, progress func(int64)) error {
	err := f.fakeCluster.Load(ctx, info, progress)
	f.mu.Lock()
	defer f.mu.Unlock()
	if other := map[string]string{"/a": "/b", "/b": "/a"}[info.Path]; f.times > 0 && f.mu.nodes[other].Percent > 0 {
		f.times--
		f.cache(f.mu.nodes[other], 0)
	}
	return err
}

// A load succeeds only if its first files are still cached at its end.
func TestLoadThatEvictsItself(t *testing.T) {
	for times, want := range map[int]string{1: "", 100: "only 100B of 200B stayed in the cache"} {
		s := newStage()
		s.cluster.mu.workers = []client.Worker{{ID: 1, Host: "w", Live: true, Tiers: []client.Tier{{Alias: "HDD"}}}}
		s.cluster.write("/a", strings.Repeat("a", 100), 0)
		s.cluster.write("/b", strings.Repeat("b", 100), 0)
		f := &forgetful{s.cluster, times}
		s.env.open = func(*cli.Context) (cluster, error) { return f, nil }
		if _, said, code := s.run("fs", "load", "/a", "/b"); (code == 0) != (want == "") || !strings.Contains(said, want) {
			t.Errorf("%d evictions: exit code %d, %q", times, code, said)
		}
	}
}
