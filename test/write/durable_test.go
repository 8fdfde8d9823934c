package write

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/internal/host"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// emptyTier starts a worker again without what its tier held.
func emptyTier(t *testing.T, c *rolestest.Cluster, i int) {
	t.Helper()
	c.StopWorker(i)
	c.WaitForWorkers(len(c.Workers) - 1)
	if err := os.RemoveAll(filepath.Join(c.Dir(), rolestest.WorkerName(i))); err != nil {
		t.Fatal(err)
	}
	c.StartWorker(i)
	c.WaitForWorkers(len(c.Workers))
}

// dataFiles are the files in a cache directory that hold cached bytes.
func dataFiles(c *rolestest.Cluster, dir string) []string {
	all, _ := filepath.Glob(filepath.Join(c.Dir(), dir, "blocks", "*", "*"))
	return slices.DeleteFunc(all, func(path string) bool { return strings.HasSuffix(path, ".idx") })
}

// flipBit damages a file.
func flipBit(t *testing.T, path string, off int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	b := make([]byte, 1)
	_, read := f.ReadAt(b, off)
	_, written := f.WriteAt([]byte{b[0] ^ 1}, off)
	if err := errors.Join(read, written, f.Close()); err != nil {
		t.Fatal(err)
	}
}

// A worker with nothing but memory keeps unpersisted files over a restart of its host, however they came.
func TestARebootLosesNoUnpersistedFile(t *testing.T) {
	t.Parallel()
	if host.InMemory(t.TempDir()) {
		t.Skip("needs a temporary folder on a disk")
	}
	c, sick := startMoody(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize, Memory: true})
	sick.Store(true)
	f, data := c.ClientOn(0), randomBytes(1, 2*blockSize+9)
	put(t, f, "/cached", data, client.CreateOptions{Type: client.MustCache})
	if len(dataFiles(c, rolestest.WorkerName(0))) != 3 {
		t.Error("MUST_CACHE is not in memory")
	}
	put(t, f, "/streamed", data, client.CreateOptions{Type: client.AsyncThrough})
	d, err := draft.New(f, draft.Options{Dir: t.TempDir(), Type: client.AsyncThrough}).Create(t.Context(), "/lent", 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if _, err := d.WriteAt(data, 0); err != nil || d.Publish(t.Context(), "/lent") != nil {
		t.Fatal("cannot write it", err)
	}
	emptyTier(t, c, 0)
	sick.Store(false)
	for _, path := range []string{"/streamed", "/lent"} {
		wait.Until(t, path+" is persisted", func() bool { return stat(t, f, path).Persistence == "PERSISTED" })
		inFolder(t, c, path, data)
	}
	wait.Until(t, "they move from the spool into memory", func() bool {
		return len(dataFiles(c, rolestest.WorkerName(0)+".spool")) == 0 && len(dataFiles(c, rolestest.WorkerName(0))) >= 6
	})
}

// All disks are replaced, one after the other, while the store takes nothing. Only the writer knew that two copies are wanted.
func TestLostCopiesAreMadeAgain(t *testing.T) {
	t.Parallel()
	c, sick := startMoody(t, rolestest.Options{Masters: 1, Workers: 3, BlockSize: blockSize, CopiesEvery: 50 * time.Millisecond})
	sick.Store(true)
	f, data := durable(t, c, 2), randomBytes(1, 3*blockSize+100)
	put(t, f, "/f", data, client.CreateOptions{Type: client.AsyncThrough})
	for i := range c.Workers {
		emptyTier(t, c, i)
		wait.Until(t, "each block has two copies", func() bool { return slices.Min(holders(t, f, "/f")) >= 2 })
	}
	same(t, c.Client(), "/f", data)
}

// The scrubber finds a damaged copy, which is replaced. When none is whole, the file is lost.
func TestRotOfAnUnpersistedFile(t *testing.T) {
	t.Parallel()
	c, sick := startMoody(t, rolestest.Options{
		Masters: 1, Workers: 2, BlockSize: blockSize, CopiesEvery: 50 * time.Millisecond, ScrubEvery: 50 * time.Millisecond, WorkerTimeout: 2 * time.Second,
	})
	sick.Store(true)
	f, data := durable(t, c, 2), randomBytes(1, blockSize)
	put(t, f, "/f", data, client.CreateOptions{Type: client.AsyncThrough})
	block := dataFiles(c, rolestest.WorkerName(0))[0]
	flipBit(t, block, blockSize-1)
	wait.Until(t, "the copy is replaced", func() bool {
		now, _ := os.ReadFile(block)
		return slices.Equal(now, data)
	})
	c.StopWorker(1)
	same(t, c.Client(), "/f", data)
	flipBit(t, block, blockSize-1)
	wait.Until(t, "it is lost", func() bool { return stat(t, f, "/f").Persistence == "LOST" })
}

// What the disk of a mount changes in a temporary file is not published. A file that a worker adopts is not read until later, and
// then gives no wrong byte to a reader or the store.
func TestRotOfATemporaryFile(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: 2 * mib})
	for path, how := range map[string]struct {
		client *client.FS
		length int64
	}{"/lent": {c.ClientOn(0), 3*mib + 1}, "/streamed": {c.Client(), 3*mib + 1}, "/small": {c.Client(), 100}} {
		dir := t.TempDir()
		files := draft.New(how.client, draft.Options{Type: client.AsyncThrough})
		if err := files.Resume(dir, nil); err != nil { // so that its files have names
			t.Fatal(err)
		}
		defer files.End()
		d, err := files.Create(t.Context(), path, 0o644)
		if err == nil {
			_, err = d.WriteAt(randomBytes(1, how.length), 0)
		}
		if err != nil {
			t.Fatal(err)
		}
		names, _ := filepath.Glob(dir + "/[0-9]*")
		flipBit(t, names[len(names)-1], how.length%(2*mib)-1) // one file for each block
		err = d.Publish(t.Context(), path)
		if d.Close(); path != "/lent" {
			wants(t, err, syscall.EIO, "other bytes")
			continue
		}
		succeeds(t, err)
		if err := how.client.AwaitStored(t.Context(), path); err == nil {
			t.Error("the store has got the damaged file")
		}
		file := how.client.OpenInfo(stat(t, how.client, path))
		defer file.Close()
		if _, err := file.ReadAt(t.Context(), make([]byte, 1), how.length-1); err == nil || err == io.EOF {
			t.Error("the damaged byte was read")
		}
	}
}
