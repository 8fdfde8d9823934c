package rolestest

import (
	"bytes"
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"

	"goosefs/internal/client"
)

// A file of the root's under file system is read through the cluster: first from there, then from the cache.
func TestReadThrough(t *testing.T) {
	c := Start(t, Options{})
	data := make([]byte, 3<<20+17)
	rand.Read(data)
	if err := os.WriteFile(filepath.Join(c.Root, "data"), data, 0o644); err != nil {
		t.Fatal(err)
	}
	f := c.Client()
	for _, when := range []string{"cold", "warm", "without the source"} {
		if when == "without the source" {
			if err := os.Remove(filepath.Join(c.Root, "data")); err != nil {
				t.Fatal(err)
			}
		}
		x, err := f.Open(t.Context(), "/data")
		if err != nil {
			t.Fatal(err)
		}
		got := make([]byte, len(data))
		if n, err := x.ReadAt(t.Context(), got, 0); n != len(data) || err != nil || !bytes.Equal(got, data) {
			t.Fatalf("%s: read %d of %d bytes, %v", when, n, len(data), err)
		}
		x.Close()
	}
	if err := f.Mkdir(t.Context(), "/dir", client.MkdirOptions{}); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(filepath.Join(c.Root, "dir")); err != nil || !info.IsDir() {
		t.Fatalf("the directory is not in the under file system: %v", err)
	}
}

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
