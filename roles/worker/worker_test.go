package worker

import (
	"context"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/test/leaks"
)

func TestMain(m *testing.M) { leaks.Main(m) }

// A reload changes quotas. A directory that is out of service keeps the others from nothing.
func TestReload(t *testing.T) { synctest.Test(t, testReload) }

func testReload(t *testing.T) {
	s := newTestWorker(t, 1, Options{})
	dir := filepath.Join(s.dir, "tier")
	c, _, err := conf.Load(conf.Input{EtcDir: s.dir, Env: func(string) string { return "" }, Args: []string{
		"goosefs.worker.tieredstore.level0.dirs.path=" + filepath.Join(s.dir, "gone") + "," + dir, "goosefs.worker.tieredstore.level0.dirs.quota=32MB"}})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.worker.Reload(c); err != nil {
		t.Fatal(err)
	}
	if quota := s.worker.cache.Usage()[0].Quota; quota != 32<<20 {
		t.Errorf("the quota is %d", quota)
	}
	if s.worker.conf.Load() != c {
		t.Error("administrators are shown the old configuration")
	}
}

func TestGrantsOutlastTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var answer error
		g := newGrants(func(context.Context, *clusterpb.CheckFileRequest) error { return answer }, func() int { return 0 })
		g.withoutLeader = time.Hour
		allowed := func(file int64, write bool) bool {
			return g.allow(t.Context(), auth.Identity{User: "alice"}, file, write, nil) == nil
		}
		allowed(1, false)
		allowed(1, true)
		g.noteLeader(true, time.Now())
		answer = context.DeadlineExceeded
		time.Sleep(2 * auth.GrantLife)
		if !allowed(1, false) || allowed(1, true) || allowed(2, false) {
			t.Error("without a leader, exactly the earlier reads are to be allowed")
		}
		time.Sleep(time.Hour)
		if allowed(1, false) {
			t.Error("a permission outlasts its bound")
		}
		answer = syscall.EACCES
		g.noteLeader(true, time.Now())
		if allowed(1, false) {
			t.Error("the new leader's refusal does not count")
		}
	})
}
