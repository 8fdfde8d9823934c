package write

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/internal/wire/pb"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// putDraft writes a file as a mount does.
func putDraft(t *testing.T, f *client.FS, kind client.WriteType, path string, data []byte) {
	t.Helper()
	d, err := draft.New(f, draft.Options{Type: kind}).Create(t.Context(), path, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	_, err = d.WriteAt(data, 0)
	if err = errors.Join(err, d.Publish(t.Context(), path)); err != nil {
		t.Fatal(err)
	}
}

// withMasters says whether the masters have the bytes of a file.
func withMasters(t *testing.T, f *client.FS, path string) bool {
	t.Helper()
	source, err := f.Source(t.Context(), stat(t, f, path).ID)
	if err != nil {
		t.Fatal(err)
	}
	return len(source.GetContent()) > 0
}

// A small file that was closed outlives the leader and the only worker that ran, before the under file system has it.
func TestSmallFileIsInTheLog(t *testing.T) {
	t.Parallel()
	c, sick := startMoody(t, rolestest.Options{Masters: 3, Workers: 2})
	sick.Store(true)
	c.WaitForVotes()
	c.StopWorker(1)
	f, data := c.Client(), randomBytes(1, 64<<10)
	putDraft(t, f, client.AsyncThrough, "/f", data)
	c.StopWorker(0)
	c.StopMaster(c.Leader())
	c.StartWorker(1)
	same(t, c.Client(), "/f", data)
	sick.Store(false)
	wait.Until(t, "it is persisted", func() bool { return stat(t, f, "/f").Persistence == "PERSISTED" })
	inFolder(t, c, "/f", data)
	if withMasters(t, f, "/f") {
		t.Error("the masters keep what is persisted")
	}
}

// What the masters do not take goes to workers, and the writer notices nothing.
func TestSmallFilesThatGoToWorkers(t *testing.T) {
	t.Parallel()
	c, sick := startMoody(t, rolestest.Options{Masters: 1, Workers: 2, ContentBytes: 1000})
	sick.Store(true)
	for i, file := range []struct {
		what    string
		by      *client.FS
		kind    client.WriteType
		length  int64
		masters bool
	}{
		{"is never persisted", c.Client(), client.MustCache, 10, false},
		{"is to be on two workers", durable(t, c, 2), client.AsyncThrough, 10, false},
		{"fits", c.Client(), client.AsyncThrough, 900, true},
		{"exceeds the limit", c.Client(), client.AsyncThrough, 200, false},
	} {
		path, data := fmt.Sprint("/f", i), randomBytes(uint64(i), file.length)
		putDraft(t, file.by, file.kind, path, data)
		same(t, c.Client(), path, data)
		if got := withMasters(t, file.by, path); got != file.masters {
			t.Errorf("the masters have a file that %s: %t", file.what, got)
		}
	}
	long := client.Publication{Path: "/long", Written: client.Info{Length: 1 << 17}, Content: make([]byte, 1<<17), Default: client.AsyncThrough}
	_, err := c.Client().Publish(t.Context(), long)
	wants(t, err, syscall.ENOTSUP, "too long")
}

// A file that the masters have is not lost with the workers.
func TestSmallFileIsNotLost(t *testing.T) {
	t.Parallel()
	c, sick := startMoody(t, rolestest.Options{Masters: 1, Workers: 1, WorkerTimeout: 3 * time.Second})
	sick.Store(true)
	f := c.Client()
	putDraft(t, f, client.AsyncThrough, "/small", []byte("small"))
	putDraft(t, f, client.AsyncThrough, "/large", randomBytes(1, mib))
	c.StopWorker(0)
	wait.Until(t, "what only the worker had is lost", func() bool { return stat(t, f, "/large").Persistence == "LOST" })
	if state := stat(t, f, "/small").Persistence; state != "TO_BE_PERSISTED" {
		t.Errorf("the small file is %s", state)
	}
}

// The master's disk changes a byte of a small pending file, of which no worker has a copy.
func TestDamagedSmallFileIsParked(t *testing.T) {
	t.Parallel()
	c, sick := startMoody(t, rolestest.Options{Masters: 1, Workers: 1})
	sick.Store(true)
	putDraft(t, c.Client(), client.AsyncThrough, "/f", []byte("balance=1000"))
	c.StopWorker(0)
	c.StopMaster(0)
	succeeds(t, os.RemoveAll(filepath.Join(c.Dir(), rolestest.WorkerName(0))))
	edit(t, filepath.Join(c.Dir(), rolestest.MasterName(0), "metastore", "metastore.db"), func(db []byte) []byte {
		return bytes.ReplaceAll(db, []byte("balance=1000"), []byte("balance=9000"))
	})
	sick.Store(false)
	c.StartMaster(0)
	c.StartWorker(0)
	f := c.Client()
	wait.Until(t, "the file is parked", func() bool {
		b, err := f.Backlog(t.Context(), "/", 1)
		return err == nil && b.Total().Parked == 1
	})
	wants(t, f.Flush(t.Context(), "/", nil), syscall.EBUSY, "damaged in the master's metastore")
	_, _, err := f.Resolve(t.Context(), "/f", client.KeepGooseFS)
	wants(t, err, syscall.EBUSY, "no worker has its bytes")
	if _, err := get(t, f, "/f"); !errors.Is(err, syscall.EIO) {
		t.Errorf("a read: %v", err)
	}
	if text, err := os.ReadFile(filepath.Join(c.Root, "f")); err == nil {
		t.Errorf("the source has %q", text)
	}
}

// A queue that is longer than workers take at once is worked off without a pause: a file begins when another one is done.
func TestQueueGoesOnByItself(t *testing.T) {
	t.Parallel()
	c, sick := startMoody(t, rolestest.Options{Masters: 1, Workers: 1, PersistEvery: time.Hour})
	sick.Store(true)
	f := c.Client()
	const files = 100
	for i := range files {
		put(t, f, fmt.Sprint("/f", i), []byte("small"), client.CreateOptions{Type: client.AsyncThrough})
	}
	sick.Store(false)
	if _, err := pb.NewFileSystemMasterClientServiceClient(c.Conn(0)).RetryFailedPersistence(t.Context(), &pb.RetryFailedPersistencePRequest{}); err != nil {
		t.Fatal(err)
	}
	// Tries that were under way, 32 at most, may have failed since.
	wait.Until(t, "the queue is worked off", func() bool { return len(folder(t, c)) >= files-32 })
}
