package rolestest

import (
	"os"
	"path/filepath"
	"testing"
)

func TestWorkerIDsFollowFromTheSeed(t *testing.T) {
	c := Start(t, Options{Masters: 1, Workers: 2})
	ids := workerIDs(t, c.Dir())
	expect := func(worker int, want int64) {
		t.Helper()
		if got := c.Workers[worker].ID(); got != want {
			t.Errorf("worker %d has the id %d, want %d", worker, got, want)
		}
	}
	first, second := ids.Int64()|1, ids.Int64()|1
	expect(0, first)
	expect(1, second)

	c.StopWorker(0)
	c.StartWorker(0)
	expect(0, first)

	c.StopWorker(1)
	if err := os.RemoveAll(filepath.Join(c.Dir(), WorkerName(1))); err != nil {
		t.Fatal(err)
	}
	c.StartWorker(1)
	expect(1, ids.Int64()|1)

	if workerIDs(t, t.TempDir()).Int64()|1 == first {
		t.Error("a second cluster has the same ids")
	}
	t.Setenv(seedVariable, os.Getenv(seedVariable)+"other")
	if workerIDs(t, c.Dir()).Int64()|1 == first {
		t.Error("another seed gives the same ids")
	}
}
