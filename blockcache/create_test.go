package blockcache

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// written writes the original of a file of one block, in odd pieces, and does not end it.
func written(t testing.TB, c *Cache, id, length int64, kept bool) *Writer {
	t.Helper()
	w, err := c.Create(id, length, kept)
	if err != nil {
		t.Fatal(err)
	}
	data := original(FileInfo{ID: id}, 0, length)
	for piece := 1; len(data) > 0; piece = piece*3 + 1 {
		n, err := w.Write(data[:min(piece, len(data))])
		if err != nil {
			t.Fatal(err)
		}
		data = data[n:]
	}
	return w
}

// write writes a file of one block.
func write(t testing.TB, c *Cache, id, length int64, kept bool) {
	t.Helper()
	if err := written(t, c, id, length, kept).Commit(); err != nil {
		t.Fatal(err)
	}
}

// whole checks that a written file is there.
func wholeFile(t testing.TB, c *Cache, id, length int64) {
	t.Helper()
	info, known := c.Info(id)
	if !known || info.Length != length {
		t.Fatalf("file %d: %+v, %v", id, info, known)
	}
	f := mustAcquire(t, c, info)
	if n := check(t, f, 0, length); n != length {
		t.Fatalf("file %d: %d of %d bytes", id, n, length)
	}
}

// names are the files below a directory's blocks, but for the kind of ending given.
func names(t testing.TB, dir, ending string) (n int) {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(dir, "blocks", "*", "*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range found {
		if strings.HasSuffix(name, ending) {
			n++
		}
	}
	return n
}

// A file is written without its length being known: it is not there before Commit, and then it is whole, now and after
// the next start.
func TestWrittenFile(t *testing.T) {
	path := t.TempDir()
	o := one(path, 32*mib)
	o.TrustDisks = true
	c, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	stop := watch(t, c, walked)
	lengths := []int64{1, ChunkSize - 1, ChunkSize, ChunkSize + 1, mib, 3*mib + 77}
	for i, length := range lengths {
		id := int64(i + 1)
		w := written(t, c, id, length, i%2 == 0)
		if _, known := c.Info(id); known || w.Len() != length {
			t.Fatal("it is there before Commit")
		}
		if err := w.Commit(); err != nil {
			t.Fatal(err)
		}
		wholeFile(t, c, id, length)
		if err := w.Commit(); !errors.Is(err, syscall.EBADF) {
			t.Errorf("a second Commit: %v", err)
		}
		if _, err := w.Write([]byte("x")); !errors.Is(err, syscall.EBADF) {
			t.Errorf("a Write after Commit: %v", err)
		}
		w.Abort()
		f, err := c.OpenShared(id)
		if err != nil {
			t.Fatalf("a file that was just written is not handed out: %v", err)
		}
		if got, err := io.ReadAll(f); err != nil || int64(len(got)) != length {
			t.Errorf("%d bytes, %v", len(got), err)
		}
		f.Close()
	}
	audit(t, c)
	stop()
	before := used(c)
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	c = mustOpen(t, one(path, 32*mib))
	for i, length := range lengths {
		wholeFile(t, c, int64(i+1), length)
		if c.Kept(int64(i+1)) != (i%2 == 0) {
			t.Errorf("file %d is kept: %v", i+1, c.Kept(int64(i+1)))
		}
	}
	if used(c) != before {
		t.Errorf("%d used, before the restart %d", used(c), before)
	}
	audit(t, c)
}

// What is the only copy of its bytes is not evicted, whatever else wants room, also after a restart, and not by dropping
// its block either; what is written in vain says so. Once it is let go it is like any other.
func TestKeptBytesStay(t *testing.T) {
	for _, policy := range []string{LRU, TINYLFU, NONE} {
		t.Run(policy, func(t *testing.T) {
			path := t.TempDir()
			o := one(path, 8*mib)
			o.Policy = policy
			c, err := Open(o)
			if err != nil {
				t.Fatal(err)
			}
			for id := int64(1); id <= 3; id++ {
				write(t, c, id, 2*mib, true)
			}
			crowd := func() {
				t.Helper()
				for id := int64(100); id < 120; id++ {
					f := mustAcquire(t, c, FileInfo{ID: id, Length: mib, BlockSize: mib})
					put(t, f, 0, mib)
				}
				c.evictor.round(t.Context())
				for id := int64(1); id <= 3; id++ {
					wholeFile(t, c, id, 2*mib)
				}
			}
			crowd()
			w, err := c.Create(4, 2*mib, true)
			for n := 0; err == nil && n < 40; n++ {
				_, err = w.Write(make([]byte, ChunkSize))
			}
			if !errors.Is(err, syscall.ENOSPC) {
				t.Errorf("written into a full cache: %v", err)
			}
			w.Abort()
			if n := c.DropBlock(1, 0); n != 0 {
				t.Errorf("%d bytes of a kept block were dropped", n)
			}
			audit(t, c)
			if err := c.Close(); err != nil {
				t.Fatal(err)
			}
			c = mustOpen(t, o)
			crowd()
			c.LetGo(2)
			c.LetGo(77)
			if c.Kept(2) || !c.Kept(1) {
				t.Error("the wrong file was let go")
			}
			if n := c.DropBlock(2, 0); n != 2*mib {
				t.Errorf("%d bytes were dropped of a file that was let go", n)
			}
			if n := c.Drop(1); n != 2*mib {
				t.Errorf("%d bytes were dropped", n)
			}
			audit(t, c)
		})
	}
}

// Being let go outlasts a restart: what is not kept any more is evicted.
func TestLetGoLasts(t *testing.T) {
	path := t.TempDir()
	c, err := Open(one(path, 8*mib))
	if err != nil {
		t.Fatal(err)
	}
	write(t, c, 1, 2*mib, true)
	c.LetGo(1)
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	c = mustOpen(t, one(path, 8*mib))
	if c.Kept(1) {
		t.Error("it is kept again")
	}
	for id := int64(100); id < 120; id++ {
		put(t, mustAcquire(t, c, FileInfo{ID: id, Length: mib, BlockSize: mib}), 0, mib)
	}
	if n := c.CachedBytes(1); n != 0 {
		t.Errorf("%d bytes of it were not evicted", n)
	}
}

// Of two who write one file, who commits first has it; what the other wrote leaves nothing behind.
func TestTwoWriters(t *testing.T) {
	path := t.TempDir()
	c := mustOpen(t, one(path, 64*mib))
	first, second := written(t, c, 1, mib, true), written(t, c, 1, 2*mib, true)
	if err := first.Commit(); err != nil {
		t.Fatal(err)
	}
	if err := second.Commit(); !errors.Is(err, syscall.EEXIST) {
		t.Errorf("the second Commit: %v", err)
	}
	wholeFile(t, c, 1, mib)
	third := written(t, c, 2, mib, false)
	third.Abort()
	if err := written(t, c, 2, 0, false).Commit(); !errors.Is(err, syscall.EINVAL) && err != nil {
		t.Errorf("no bytes: %v", err)
	}
	if n := names(t, path, newSuffix); n != 0 {
		t.Errorf("%d unfinished files", n)
	}
	var writers sync.WaitGroup
	for id := int64(10); id < 30; id++ {
		writers.Go(func() { write(t, c, id, 100_000*(id-9), id%2 == 0) })
	}
	writers.Wait()
	for id := int64(10); id < 30; id++ {
		wholeFile(t, c, id, 100_000*(id-9))
	}
	audit(t, c)
}

// A process that dies while it writes leaves nothing that counts.
func TestUnfinishedFilesAreSwept(t *testing.T) {
	path := t.TempDir()
	c, err := Open(one(path, 64*mib))
	if err != nil {
		t.Fatal(err)
	}
	w := written(t, c, 1, 3*mib, true)
	defer w.data.Close()
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	if n := names(t, path, newSuffix); n != 1 {
		t.Fatalf("%d unfinished files", n)
	}
	if _, err := w.Write([]byte("x")); !errors.Is(err, syscall.EBADF) {
		t.Errorf("written to a cache that is closed: %v", err)
	}
	c = mustOpen(t, one(path, 64*mib))
	if n := names(t, path, ""); n != 0 {
		t.Errorf("%d files are left", n)
	}
	audit(t, c)
}

// What a disk does not take is not said to be written.
func TestWritingToASickDisk(t *testing.T) {
	for i, sick := range []struct {
		op, under string
		err       error
		want      syscall.Errno
		fails     bool // the directory
	}{
		{"open", newSuffix, syscall.EIO, syscall.ENOSPC, true},
		{"write", newSuffix, syscall.EIO, syscall.EIO, true},
		{"write", newSuffix, syscall.ENOSPC, syscall.ENOSPC, false},
		{"write", ".idx" + newSuffix, syscall.EIO, syscall.EIO, true},
		{"open", ".idx" + newSuffix, syscall.EMFILE, syscall.EIO, false},
		{"write back", newSuffix, syscall.EIO, syscall.EIO, true},
		{"write back", newSuffix, syscall.ENOSPC, syscall.EIO, false}, // the bytes cannot be written again
		{"write out", newSuffix, syscall.EIO, syscall.EIO, true},
		{"sync", newSuffix, syscall.EIO, syscall.EIO, true},
	} {
		t.Run(fmt.Sprint(i, " ", sick.op), func(t *testing.T) {
			path := t.TempDir()
			disk := &faults{}
			o := one(path, 16*mib)
			o.open = disk.open
			c := mustOpen(t, o)
			disk.on(sick.op, sick.under, sick.err)
			w, err := c.Create(1, 3*mib, true)
			if err == nil {
				_, err = w.Write(original(FileInfo{ID: 1}, 0, 3*mib))
				if err == nil {
					err = w.Commit()
				} else {
					w.Abort()
				}
			}
			if !errors.Is(err, sick.want) {
				t.Errorf("%v, want %v", err, sick.want)
			}
			disk.set(nil)
			if failed := c.Usage()[0].Dirs[0].Failed != nil; failed != sick.fails {
				t.Errorf("the directory failed: %v", failed)
			}
			if _, known := c.Info(1); known {
				t.Error("the file is there")
			}
			if !sick.fails {
				if _, err := os.Stat(c.dirs[0].dataPath(1)); !os.IsNotExist(err) {
					t.Errorf("its data is there: %v", err)
				}
				audit(t, c)
			}
		})
	}
}

// Damage in bytes that are nowhere else is a miss, never another byte.
func TestDamagedKeptBytes(t *testing.T) {
	path := t.TempDir()
	c := mustOpen(t, one(path, 16*mib))
	write(t, c, 1, mib, true)
	f, err := os.OpenFile(c.dirs[0].dataPath(1), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte{0xff}, 2*ChunkSize+5); err != nil {
		t.Fatal(err)
	}
	f.Close()
	info, _ := c.Info(1)
	if n := check(t, mustAcquire(t, c, info), 0, mib); n != 2*ChunkSize {
		t.Errorf("%d bytes before the damage", n)
	}
}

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

// countingReader counts the bytes that are read.
type countingReader struct {
	io.ReaderAt
	bytes int
}

func (r *countingReader) ReadAt(p []byte, off int64) (int, error) {
	r.bytes += len(p)
	return r.ReaderAt.ReadAt(p, off)
}

// An adopted file is read only where its writer gives no checksum. Whether it is read or not, a damaged byte reaches no reader.
func TestTakeUsesTheWritersChecksums(t *testing.T) {
	info := FileInfo{ID: 1, Length: 2*takeStep + ChunkSize + 5}
	var all []uint32
	for chunk := range slices.Chunk(original(info, 0, info.Length), ChunkSize) {
		all = append(all, checksum(chunk))
	}
	unknown := slices.Clone(all)
	unknown[5] = 0
	for what, test := range map[string]struct {
		copied, damaged bool
		sums            []uint32
		read, right     int64 // bytes; none are right if it is refused
	}{
		"adopted":           {sums: all, right: info.Length},
		"one is unknown":    {sums: unknown, read: takeStep, right: info.Length},
		"the last are left": {sums: all[:8], read: ChunkSize + 5, right: info.Length},
		"copied":            {copied: true, sums: all, read: info.Length, right: info.Length},
		"damaged":           {damaged: true, sums: all, right: info.Length - 5},
		"damaged copy":      {damaged: true, copied: true, sums: all, read: info.Length},
	} {
		t.Run(what, func(t *testing.T) {
			c := mustOpen(t, one(t.TempDir(), 4<<20))
			w, from := adopting(t, c, info, func(f *os.File) (err error) {
				if test.damaged {
					_, err = f.WriteAt([]byte("other"), info.Length-5)
				}
				if test.copied {
					err = errors.Join(err, os.Remove(f.Name()))
				}
				return err
			})
			defer w.Abort()
			lent := &countingReader{ReaderAt: from}
			err := w.Take(io.NewSectionReader(lent, 0, info.Length), test.sums)
			if int64(lent.bytes) != test.read || errors.Is(err, syscall.EIO) != (test.right == 0) {
				t.Fatalf("%d bytes were read, want %d; %v", lent.bytes, test.read, err)
			}
			if test.right == 0 {
				return
			}
			if err := errors.Join(err, w.Commit()); err != nil {
				t.Fatal(err)
			}
			cached, _ := c.Info(info.ID)
			f := mustAcquire(t, c, cached)
			if got := f.Checksums(0, info.Length); !slices.Equal(got, all) {
				t.Errorf("the cache has the checksums %x, want %x", got, all)
			}
			if n := check(t, f, 0, info.Length); int64(n) != test.right || test.damaged != (f.Checksums(0, info.Length) == nil) {
				t.Errorf("%d bytes can be read, want %d", n, test.right)
			}
		})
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

// A mount that reads a stored checkpoint would otherwise hold it twice.
func TestLargeFileLeavesThePageCacheOnceStored(t *testing.T) {
	disk, o := &faults{}, one(t.TempDir(), 64*mib)
	o.open = disk.open
	c := mustOpen(t, o)
	var drops atomic.Int64
	disk.set(func(op, _ string) error {
		if op == "drop pages" {
			drops.Add(1)
		}
		return nil
	})
	for want, length := range []int64{mib, uncachedFrom} {
		id := int64(want + 1)
		if err := written(t, c, id, length, true).Commit(); err != nil {
			t.Fatal(err)
		}
		if c.LetGo(id); drops.Load() != int64(want) {
			t.Errorf("a file of %d bytes: its pages were dropped %d times", length, drops.Load())
		}
	}
}
