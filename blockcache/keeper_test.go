package blockcache

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func TestUnmounted(t *testing.T) {
	for _, c := range []struct {
		was, is string
		want    bool
	}{
		{"/mnt/disk1", "/", true},
		{"/mnt/disk1", "/mnt", true},
		{"/mnt/disk1", "/mnt/disk1", false},
		{"/mnt/disk1", "/mnt/disk1/cache", false}, // a disk of its own now
		{"/mnt/disk1", "/mnt/disk", false},
		{"/mnt/disk1", "/data", false}, // a link leads elsewhere
	} {
		if got := unmounted(c.was, c.is); got != c.want {
			t.Errorf("was on %s, is on %s: %v", c.was, c.is, got)
		}
	}
}

// A worker that starts while one of its disks is not mounted leaves the mount point alone. It takes the disk back, a new
// empty one, and the disk below if it is told so.
func TestDiskThatIsNotMounted(t *testing.T) {
	disk, other, notes := tmpfs(t, 64*mib), t.TempDir(), filepath.Join(t.TempDir(), "disks")
	within := func(o Options) Options { o.Notes = notes; return o }
	cache := filepath.Join(disk, "cache")
	open := func(o Options) {
		t.Helper()
		c, err := Open(within(o))
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(failed(c, 0), c.Close()); err != nil {
			t.Fatal(err)
		}
	}
	open(one(cache, 16*mib))
	open(one(cache, 16*mib))
	if err := unix.Unmount(disk, 0); err != nil {
		t.Fatal(err)
	}
	note := notePath(notes, cache)
	refused(t, within(one(cache, 16*mib)), syscall.ENODEV, "not mounted at "+disk, note)
	c := mustOpen(t, within(two(cache, other)))
	if !errors.Is(failed(c, 0), syscall.ENODEV) || failed(c, 1) != nil {
		t.Errorf("%v, %v", failed(c, 0), failed(c, 1))
	}
	write(t, c, 1, mib, true)
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	if names, err := os.ReadDir(disk); err != nil || len(names) > 0 {
		t.Errorf("below the bare mount point: %v, %v", names, err)
	}
	if err := unix.Mount("tmpfs", disk, "tmpfs", 0, "size=64m"); err != nil {
		t.Fatal(err)
	}
	open(one(cache, 16*mib)) // a new disk
	if err := unix.Unmount(disk, 0); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(note); err != nil {
		t.Fatal(err)
	}
	open(one(cache, 16*mib))
}

// empty removes what a directory holds, as `rm -rf DIR/*` does.
func empty(t *testing.T, path string) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(path, "*"))
	if err != nil || len(names) < 3 {
		t.Fatalf("%v, %v", names, err)
	}
	for _, name := range names {
		if err := os.RemoveAll(name); err != nil {
			t.Fatal(err)
		}
	}
}

// What is written after another program emptied the directory is there after the next start, under the same identity; what
// was there before is reported as gone.
func TestEmptiedWhileOpen(t *testing.T) {
	for what, remove := range map[string]func(t *testing.T, path string){
		"everything": empty,
		"the identity": func(t *testing.T, path string) {
			if err := os.Remove(filepath.Join(path, identityName)); err != nil {
				t.Fatal(err)
			}
		},
		"the lock": func(t *testing.T, path string) {
			if err := os.Remove(filepath.Join(path, lockName)); err != nil {
				t.Fatal(err)
			}
		},
		"the blocks": func(t *testing.T, path string) {
			if err := os.RemoveAll(filepath.Join(path, "blocks")); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(what, func(t *testing.T) {
			path := t.TempDir()
			c, err := Open(one(path, 64*mib))
			if err != nil {
				t.Fatal(err)
			}
			if _, err := c.SetCluster("one"); err != nil {
				t.Fatal(err)
			}
			id := c.StoreID()
			write(t, c, 1, mib, true)
			_, since, _ := c.Changes(0)
			remove(t, path)
			left := exists(c.dirs[0].dataPath(1))
			write(t, c, 2, mib, true)
			wholeFile(t, c, 2, mib)
			if got := c.CachedBytes(1) == mib; got != left {
				t.Errorf("the first file is said to be there: %v, it is: %v", got, left)
			}
			told := false
			changes, _, _ := c.Changes(since)
			for _, change := range changes {
				told = told || change == BlockChange{FileID: 1}
			}
			if told == left {
				t.Errorf("the changes are %v, the file is there: %v", changes, left)
			}
			refused(t, one(path, 64*mib), syscall.EBUSY, path) // it is locked again
			audit(t, c)
			if err := c.Close(); err != nil {
				t.Fatal(err)
			}
			c = mustOpen(t, one(path, 64*mib))
			if c.StoreID() != id || !c.InCluster("one") {
				t.Errorf("store id %d, was %d; of the same cluster: %v", c.StoreID(), id, c.InCluster("one"))
			}
			wholeFile(t, c, 2, mib)
		})
	}
}

// A file whose directory is emptied while it is written is not said to be written, or it is there.
func TestEmptiedDuringAWrite(t *testing.T) {
	path := t.TempDir()
	c := mustOpen(t, one(path, 64*mib))
	w := written(t, c, 1, mib, true)
	empty(t, path)
	if err := w.Commit(); !errors.Is(err, syscall.EIO) {
		t.Errorf("committed a file that is gone: %v", err)
	}
	write(t, c, 1, mib, true)
	wholeFile(t, c, 1, mib)
	audit(t, c)
}

// The directory is emptied, and another worker starts in it: the first one leaves it alone.
func TestEmptiedAndTakenByAnother(t *testing.T) {
	path := t.TempDir()
	c := mustOpen(t, one(path, 64*mib))
	c.stop() // else it may notice before the other starts
	c.background.Wait()
	empty(t, path)
	other := mustOpen(t, one(path, 64*mib))
	if _, err := c.Create(1, mib, true); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("created in the directory of another worker: %v", err)
	}
	if !errors.Is(failed(c, 0), syscall.EBUSY) {
		t.Errorf("the directory failed with %v", failed(c, 0))
	}
	write(t, other, 1, mib, true)
	wholeFile(t, other, 1, mib)
}

// The disk of a running worker is unmounted: nothing is written below the bare mount point.
func TestUnmountedWhileOpen(t *testing.T) {
	path := tmpfs(t, 64*mib)
	c := mustOpen(t, one(path, 32*mib))
	write(t, c, 1, mib, true)
	if err := unix.Unmount(path, unix.MNT_DETACH); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Create(2, mib, true); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("created below the mount point: %v", err)
	}
	if !errors.Is(failed(c, 0), syscall.ENODEV) {
		t.Errorf("the directory failed with %v", failed(c, 0))
	}
	if names, err := os.ReadDir(path); err != nil || len(names) > 0 {
		t.Errorf("below the bare mount point: %v, %v", names, err)
	}
}
