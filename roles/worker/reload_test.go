package worker

import (
	"path/filepath"
	"testing"
	"testing/synctest"

	"goosefs/internal/conf"
)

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
