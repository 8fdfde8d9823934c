package blockcache

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// adopting starts to adopt a writer's file, after change was applied to that.
func adopting(t *testing.T, c *Cache, info FileInfo, change func(*os.File) error) (*Writer, *os.File) {
	t.Helper()
	from, err := os.CreateTemp(t.TempDir(), "")
	_, wrote := from.Write(original(info, 0, info.Length))
	if err := errors.Join(err, wrote, change(from)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { from.Close() })
	w, err := c.Adopt(info.ID, info.Length, from)
	if err != nil {
		t.Fatal(err)
	}
	return w, from
}

func asItIs(*os.File) error { return nil }

func commitAll(t *testing.T, w *Writer, info FileInfo) {
	t.Helper()
	if _, err := w.Write(original(info, 0, info.Length)); errors.Join(err, w.Commit()) != nil {
		t.Fatal("cannot commit", err)
	}
}

func TestAdoptLinksOrCopies(t *testing.T) {
	info := FileInfo{ID: 1, Length: 3*ChunkSize + 5}
	for what, change := range map[string]func(*os.File) error{
		"linked":             asItIs,
		"longer":             func(f *os.File) error { return f.Truncate(info.Length + 1) },
		"writable by others": func(f *os.File) error { return f.Chmod(0o666) },
		"has two names":      func(f *os.File) error { return os.Link(f.Name(), f.Name()+"2") },
		"cannot be linked":   func(f *os.File) error { return os.Remove(f.Name()) },
	} {
		t.Run(what, func(t *testing.T) {
			o := one(t.TempDir(), 1<<20)
			c := mustOpen(t, o)
			w, from := adopting(t, c, info, change)
			commitAll(t, w, info)
			theirs, _ := from.Stat()
			ours, _ := os.Stat(c.dirs[0].dataPath(info.ID))
			if same := os.SameFile(ours, theirs); same != (what == "linked") || used(c) < info.Length {
				t.Errorf("the same file: %t; %d bytes are used", same, used(c))
			}
			c.Close()
			c = mustOpen(t, o)
			if wholeFile(t, c, info.ID, info.Length); !c.Kept(info.ID) {
				t.Error("it is not kept")
			}
		})
	}
}

// An adoption that fails leaves nothing in the cache, and the writer's file as it was.
func TestAdoptionFails(t *testing.T) {
	info := FileInfo{ID: 1, Length: 10 * ChunkSize}
	for want, n := range map[error]int64{syscall.EINVAL: 1, syscall.ENOSPC: info.Length} {
		dir := t.TempDir()
		c := mustOpen(t, one(dir, 1<<20))
		w, from := adopting(t, c, info, asItIs)
		write(t, c, 2, info.Length, true)
		_, err := w.Write(original(info, 0, n))
		if err == nil {
			err = w.Commit()
		}
		w.Abort()
		if left, _ := filepath.Glob(c.dirs[0].dataPath(info.ID) + "*"); !errors.Is(err, want) || len(left) > 0 {
			t.Errorf("%v, want %v; left are %v", err, want, left)
		}
		wantBytes(t, from, info)
	}
}

// The removal of the writer's name changes the file's ctime, but is no reason to verify it again. A write is.
func TestAdoptedFileIsSharedAtOnce(t *testing.T) {
	info := FileInfo{ID: 1, Length: 2 * ChunkSize}
	for _, want := range []error{nil, ErrUnverified} {
		c := mustOpen(t, one(t.TempDir(), 1<<20))
		w, from := adopting(t, c, info, func(f *os.File) error { return os.Chtimes(f.Name(), time.Time{}, time.Unix(1, 0)) })
		commitAll(t, w, info)
		s, _ := osFile{from}.stat()
		for now := (unix.Timespec{}); now.Nano() <= s.changed; { // until the clock of file systems has ticked
			_ = unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &now)
		}
		if want != nil {
			_, _ = from.WriteAt([]byte("other"), 0)
		}
		if err := errors.Join(os.Remove(from.Name()), c.CheckShared(info.ID)); !errors.Is(err, want) {
			t.Errorf("%v, want %v", err, want)
		}
	}
}
