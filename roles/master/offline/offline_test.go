package offline_test

import (
	"os"
	"path/filepath"
	"testing"

	"goosefs/internal/client"
	"goosefs/roles/master/offline"
	"goosefs/test/rolestest"
)

func TestPendingChangesAreFoundInTheJournal(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	ctx, f := t.Context(), c.Client()
	for _, err := range f.List(ctx, "/", client.StatOptions{}) {
		must(err)
	}
	must(os.WriteFile(c.Root+"/conflict", []byte("theirs"), 0o644))
	for _, p := range []client.Publication{{Path: "/cached"}, {Path: "/conflict", Default: client.AsyncThrough}} {
		_, err := f.Publish(ctx, p)
		must(err)
	}
	c.StopMaster(0)
	journal, meta := filepath.Join(c.Dir(), rolestest.MasterName(0), "journal"), filepath.Join(c.Dir(), rolestest.MasterName(0), "metastore")
	for _, meta := range []string{meta, t.TempDir()} { // a checkpoint that has all, and one that has nothing
		if got, err := offline.Inspect(ctx, journal, meta); err != nil || got != (offline.Unstored{Changes: 1, CacheOnly: 1, Example: "/conflict"}) {
			t.Errorf("%+v, %v", got, err)
		}
	}
}
