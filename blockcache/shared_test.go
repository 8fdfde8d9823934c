package blockcache

import (
	"bytes"
	"errors"
	"io"
	"os"
	"slices"
	"syscall"
	"testing"

	"goosefs/internal/host"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

func wantHandout(t *testing.T, c *Cache, info FileInfo) *os.File {
	t.Helper()
	f, err := c.OpenShared(info.ID)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	wantBytes(t, f, info)
	return f
}

func wantBytes(t *testing.T, f *os.File, info FileInfo) {
	t.Helper()
	got := make([]byte, info.Length)
	if _, err := f.ReadAt(got, 0); err != nil || !bytes.Equal(got, original(info, 0, info.Length)) {
		t.Fatalf("file %d: the holder reads wrong bytes (%v)", info.ID, err)
	}
}

func wantNoHandout(t *testing.T, c *Cache, id int64, want error) {
	t.Helper()
	f, err := c.OpenShared(id)
	if !errors.Is(err, want) {
		t.Fatalf("file %d: %v, want %v", id, err, want)
	}
	if f != nil {
		t.Fatal("a descriptor came with an error")
	}
}

func TestOnlyWholeFilesAreHandedOut(t *testing.T) {
	path := t.TempDir()
	c := mustOpen(t, one(path, 32*mib))
	info := FileInfo{ID: 1, Length: 3*mib + 77, BlockSize: mib}
	wantNoHandout(t, c, 1, ErrMiss)
	f := mustAcquire(t, c, info)
	wantNoHandout(t, c, 1, ErrMiss)
	put(t, f, mib, 3*mib)
	wantNoHandout(t, c, 1, ErrPartial)
	put(t, f, 0, mib)
	held := wantHandout(t, c, info)
	other, err := os.Open(dirPath{path}.data(1))
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if err := unix.Flock(int(other.Fd()), unix.LOCK_EX|unix.LOCK_NB); err == nil {
		t.Error("the descriptor carries no lock")
	}
	if _, err := held.WriteAt([]byte{1}, 0); err == nil {
		t.Error("the holder may write")
	}
	c.DropBlock(1, 1)
	wantNoHandout(t, c, 1, ErrMiss)
	wantBytes(t, held, info)
}

// TestARestartedCacheVerifiesFirst: and what is damaged is dropped, not handed out.
func TestARestartedCacheVerifiesFirst(t *testing.T) {
	path := t.TempDir()
	good, bad := FileInfo{ID: 1, Length: 20*mib + 5, BlockSize: 4 * mib}, FileInfo{ID: 2, Length: 3 * mib, BlockSize: mib}
	fill(t, one(path, 64*mib), good, bad)
	flip(t, dirPath{path}.data(2), 8*(2*mib+5))
	c := mustOpen(t, one(path, 64*mib))
	wantNoHandout(t, c, 1, ErrUnverified)
	wantNoHandout(t, c, 2, ErrUnverified)
	wait.Until(t, "the good one is verified", func() bool {
		f, err := c.OpenShared(1)
		if err == nil {
			f.Close()
		}
		return err == nil
	})
	wantHandout(t, c, good)
	wait.Until(t, "the bad one is found out", func() bool { _, err := c.OpenShared(2); return err == ErrPartial })
	f := mustAcquire(t, c, bad)
	if !put(t, f, 0, bad.Length) {
		t.Fatal("not kept")
	}
	wait.Until(t, "it is whole again", func() bool { // the chunks before the damage were verified by then, those behind not
		f, err := c.OpenShared(2)
		if err == nil {
			f.Close()
		}
		return err == nil
	})
	wantHandout(t, c, bad)
	audit(t, c)
}

func TestReadingVerifies(t *testing.T) {
	path := t.TempDir()
	info := FileInfo{ID: 1, Length: 5*mib + 5, BlockSize: 4 * mib}
	fill(t, one(path, 64*mib), info)
	c := mustOpen(t, one(path, 64*mib))
	check(t, mustAcquire(t, c, info), 0, info.Length)
	wantHandout(t, c, info)
}

// TestOthersWriteToAFile: whatever they did, nothing wrong is handed out, and the cache heals.
func TestOthersWriteToAFile(t *testing.T) {
	info := FileInfo{ID: 1, Length: 3*mib + 100, BlockSize: mib}
	for what, spoil := range map[string]func(path string) error{
		"truncated": func(path string) error { return os.Truncate(path, mib) },
		"longer":    func(path string) error { return os.Truncate(path, 9*mib) },
		"a hole": func(path string) error {
			f, err := os.OpenFile(path, os.O_RDWR, 0)
			if err != nil {
				return err
			}
			defer f.Close()
			return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, mib, ChunkSize)
		},
		"replaced": func(path string) error {
			if err := os.Remove(path); err != nil {
				return err
			}
			return os.WriteFile(path, make([]byte, info.Length), 0o600)
		},
		"removed": os.Remove,
		"overwritten, with its times kept": func(path string) error {
			st, err := os.Stat(path)
			if err != nil {
				return err
			}
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			if err != nil {
				return err
			}
			defer f.Close()
			if _, err := f.WriteAt([]byte("not what was put"), mib); err != nil {
				return err
			}
			return os.Chtimes(path, st.ModTime(), st.ModTime())
		},
	} {
		t.Run(what, func(t *testing.T) {
			path := t.TempDir()
			c := mustOpen(t, one(path, 32*mib))
			f := mustAcquire(t, c, info)
			put(t, f, 0, info.Length)
			if err := spoil(dirPath{path}.data(1)); err != nil {
				t.Fatal(err)
			}
			wait.Until(t, "it is whole again", func() bool {
				h, err := c.OpenShared(1)
				if err == nil {
					wantBytes(t, h, info)
					h.Close()
					return true
				}
				put(t, f, 0, info.Length)
				return false
			})
		})
	}
}

// TestOthersWriteUnderAHolder: who reads the disk sees what is on the disk, and nobody can help that. But it is found out
// without anybody asking, before the file is handed out again; and what is put back never makes it worse for the holder.
func TestOthersWriteUnderAHolder(t *testing.T) {
	info := FileInfo{ID: 1, Length: 3 * mib, BlockSize: mib}
	for what, story := range map[string]struct {
		spoil  func(path string) error
		before int64                    // bytes that are left once it is found out
		after  func(held *os.File) bool // what the holder sees when all has been put back
	}{
		"overwritten": {
			spoil: func(path string) error {
				f, err := os.OpenFile(path, os.O_WRONLY, 0)
				if err != nil {
					return err
				}
				defer f.Close()
				_, err = f.WriteAt([]byte("not what was put"), mib)
				return err
			},
			before: info.Length - ChunkSize,
			after: func(held *os.File) bool { // the same file, and right again
				got := make([]byte, info.Length)
				_, err := held.ReadAt(got, 0)
				return err == nil && bytes.Equal(got, original(info, 0, info.Length))
			},
		},
		"cut off": {
			spoil: func(path string) error { return os.Truncate(path, mib) },
			after: func(held *os.File) bool { // another file: this one has no zeros in it
				got := make([]byte, info.Length)
				n, err := held.ReadAt(got, 0)
				return n == mib && err == io.EOF && bytes.Equal(got[:n], original(info, 0, mib))
			},
		},
		"removed": {
			spoil: os.Remove,
			after: func(held *os.File) bool {
				got := make([]byte, info.Length)
				_, err := held.ReadAt(got, 0)
				return err == nil && bytes.Equal(got, original(info, 0, info.Length))
			},
		},
	} {
		t.Run(what, func(t *testing.T) {
			path := t.TempDir()
			c := mustOpen(t, one(path, 32*mib))
			f := mustAcquire(t, c, info)
			put(t, f, 0, info.Length)
			held := wantHandout(t, c, info)
			if err := story.spoil(dirPath{path}.data(1)); err != nil {
				t.Fatal(err)
			}
			wait.Until(t, "it is found out", func() bool { c.evictor.wake(); return c.CachedBytes(1) == story.before })
			wait.Until(t, "it is whole again", func() bool {
				put(t, f, 0, info.Length)
				again, err := c.OpenShared(1)
				if err == nil {
					wantBytes(t, again, info)
					again.Close()
				}
				return err == nil
			})
			if !story.after(held) {
				t.Error("the holder sees something else")
			}
			audit(t, c)
		})
	}
}

// TestCutOffUnderAReader: reading finds out, too, and what it puts back goes to another file.
func TestCutOffUnderAReader(t *testing.T) {
	path := t.TempDir()
	info := FileInfo{ID: 1, Length: 3 * mib, BlockSize: mib}
	c := mustOpen(t, one(path, 32*mib))
	f := mustAcquire(t, c, info)
	put(t, f, 0, info.Length)
	held := wantHandout(t, c, info)
	if err := os.Truncate(dirPath{path}.data(1), mib); err != nil {
		t.Fatal(err)
	}
	if n, err := f.ReadAt(make([]byte, mib), 2*mib); n != 0 || err != ErrMiss {
		t.Fatalf("%d bytes, %v", n, err)
	}
	put(t, f, 2*mib, mib)
	check(t, f, 2*mib, mib)
	if n, err := held.ReadAt(make([]byte, 1), mib); n != 0 || err != io.EOF {
		t.Errorf("the holder sees %d bytes where there were none, %v", n, err)
	}
	audit(t, c)
}

// TestHandedOutFilesAreNoVictims: they are not evicted while they are held, and are afterwards.
func TestHandedOutFilesAreNoVictims(t *testing.T) {
	o := one(t.TempDir(), 20*mib)
	o.Policy = LRU // TINYLFU would keep what was used twice
	c := mustOpen(t, o)
	info := FileInfo{ID: 1, Length: 4 * mib, BlockSize: mib}
	put(t, mustAcquire(t, c, info), 0, info.Length)
	held := wantHandout(t, c, info)
	others := func(from int64) {
		for id := from; id < from+40; id++ {
			f := mustAcquire(t, c, FileInfo{ID: id, Length: mib, BlockSize: mib})
			if !put(t, f, 0, mib) {
				t.Fatalf("file %d is not kept", id)
			}
		}
	}
	others(100)
	if n := c.CachedBytes(1); n != info.Length {
		t.Errorf("%d bytes of a held file are left", n)
	}
	wantBytes(t, held, info)
	held.Close()
	wait.Until(t, "it is let go", func() bool { c.evictor.wake(); return !c.table.lookup(1).mu.body.shared.Load() })
	others(200)
	if n := c.CachedBytes(1); n == info.Length {
		t.Error("it is never evicted any more")
	}
	audit(t, c)
}

// TestAHandoutIsAUse: what its holder reads nobody sees.
func TestAHandoutIsAUse(t *testing.T) {
	o := one(t.TempDir(), 20*mib)
	o.Policy = LRU
	c := mustOpen(t, o)
	for id := int64(1); id <= 3; id++ {
		put(t, mustAcquire(t, c, FileInfo{ID: id, Length: 2 * mib, BlockSize: mib}), 0, 2*mib)
	}
	wantHandout(t, c, FileInfo{ID: 1, Length: 2 * mib, BlockSize: mib})
	var order []int64
	for _, v := range c.dirs[0].cold(20 * mib) {
		order = append(order, v.file)
	}
	if !slices.Equal(order, []int64{2, 2, 3, 3, 1, 1}) {
		t.Errorf("coldest first: %v", order)
	}
}

func TestHandoutsAreBounded(t *testing.T) {
	o := one(t.TempDir(), 32*mib)
	o.SharedFiles = 2
	c := mustOpen(t, o)
	for id := int64(1); id <= 3; id++ {
		put(t, mustAcquire(t, c, FileInfo{ID: id, Length: mib, BlockSize: mib}), 0, mib)
	}
	first := wantHandout(t, c, FileInfo{ID: 1, Length: mib, BlockSize: mib})
	wantHandout(t, c, FileInfo{ID: 2, Length: mib, BlockSize: mib})
	wantHandout(t, c, FileInfo{ID: 1, Length: mib, BlockSize: mib}).Close()
	wantNoHandout(t, c, 3, ErrTooMany)
	first.Close()
	wait.Until(t, "there is room", func() bool {
		f, err := c.OpenShared(3)
		if err == nil {
			f.Close()
		}
		return err == nil
	})
}

// TestADiskThatFailsHandsNothingOut: and closing the cache leaves no descriptor behind.
func TestADiskThatFailsHandsNothingOut(t *testing.T) {
	disk := &faults{}
	o := one(t.TempDir(), 32*mib)
	o.open, o.OpenFiles = disk.open, 2
	c := mustOpen(t, o)
	for id := int64(1); id <= 2; id++ {
		put(t, mustAcquire(t, c, FileInfo{ID: id, Length: mib, BlockSize: mib}), 0, mib)
	}
	disk.on("open", "", syscall.EIO)
	wantNoHandout(t, c, 1, ErrMiss)
	if c.CachedBytes(2) != 0 {
		t.Error("the directory is still in service")
	}
}

// openRange opens a range for a reader that does not verify.
func openRange(f *File, off, n int64, have SharedID) (ready int64, file *os.File, lent SharedID, err error) {
	r, err := f.OpenSharedRange(off, n, have, false)
	return r.Ready, r.File, r.ID, err
}

// wantPart gets a descriptor, or none if have is good, in which n bytes from off on are ready.
func wantPart(t *testing.T, f *File, off, n int64, have SharedID) (*os.File, SharedID) {
	t.Helper()
	ready, file, lent, err := openRange(f, off, n, have)
	if err != nil || ready != n {
		t.Fatalf("%d bytes from %d on: %d are ready, %v", n, off, ready, err)
	}
	if file != nil {
		t.Cleanup(func() { file.Close() })
	}
	if (file == nil) != (lent == have) {
		t.Errorf("file %v for %d, who has %d", file, lent, have)
	}
	return file, lent
}

func wantPartBytes(t *testing.T, file *os.File, info FileInfo, off, n int64) {
	t.Helper()
	got := make([]byte, n)
	if _, err := file.ReadAt(got, off); err != nil || !bytes.Equal(got, original(info, off, n)) {
		t.Fatalf("%d bytes from %d on are wrong (%v)", n, off, err)
	}
}

// A part is lent while the rest still comes; whoever has the descriptor is only told what is ready by now.
func TestPartsAreHandedOut(t *testing.T) {
	c := mustOpen(t, one(t.TempDir(), 64*mib))
	info := FileInfo{ID: 1, Length: 6*mib + 77, BlockSize: 4 * mib}
	f := mustAcquire(t, c, info)
	if _, _, _, err := openRange(f, 0, mib, 0); err != ErrMiss {
		t.Errorf("of nothing: %v", err)
	}
	put(t, f, mib, 2*mib)
	if _, _, _, err := openRange(f, 0, mib, 0); err != ErrMiss {
		t.Errorf("of what is not there: %v", err)
	}
	file, lent := wantPart(t, f, mib+5, mib, 0)
	wantPartBytes(t, file, info, mib+5, mib)
	if ready, _, _, err := openRange(f, 2*mib, 4*mib, lent); err != nil || ready != mib {
		t.Errorf("%d bytes up to the gap, %v", ready, err)
	}
	put(t, f, 4*mib, 2*mib+77)
	if again, _ := wantPart(t, f, 5*mib, mib+77, lent); again != nil {
		t.Error("who has a descriptor gets another")
	}
	wantPartBytes(t, file, info, 5*mib, mib+77)
	for _, bad := range [][2]int64{{-1, 1}, {info.Length, 1}, {0, 0}} {
		if _, _, _, err := openRange(f, bad[0], bad[1], 0); err != ErrMiss {
			t.Errorf("%v: %v", bad, err)
		}
	}
}

// What was lent stays as it was, whatever the cache does; what it caches of the file later is in another descriptor.
func TestLentPartsStay(t *testing.T) {
	path := t.TempDir()
	c := mustOpen(t, one(path, 64*mib))
	info := FileInfo{ID: 1, Length: 8 * mib, BlockSize: 4 * mib}
	f := mustAcquire(t, c, info)
	put(t, f, 0, 2*mib)
	file, lent := wantPart(t, f, 0, 2*mib, 0)
	c.DropBlock(1, 0)
	wantPartBytes(t, file, info, 0, 2*mib)
	put(t, f, 4*mib, mib)
	next, other := wantPart(t, f, 4*mib, mib, lent)
	if next == nil || other == lent {
		t.Fatal("the next file passes for the one that was dropped")
	}
	wantPartBytes(t, next, info, 4*mib, mib)
	wantPartBytes(t, file, info, 0, 2*mib)

	// A descriptor that its holder gave back protects nothing: it gets a new one.
	next.Close()
	wait.Until(t, "it is let go", func() bool { c.evictor.wake(); return !c.table.lookup(1).mu.body.shared.Load() })
	if _, again, _, err := openRange(f, 4*mib, mib, other); again == nil {
		t.Errorf("who gave it back gets %v, %v", again, err)
	} else {
		again.Close()
	}
	audit(t, c)
}

// After a restart, and after others wrote to a file, what is there is verified before it is told to be ready.
func TestPartsAreVerifiedFirst(t *testing.T) {
	info := FileInfo{ID: 1, Length: 4*mib + 9, BlockSize: 4 * mib}
	for what, spoil := range map[string]func(path string) error{
		"nothing":   func(string) error { return nil },
		"truncated": func(path string) error { return os.Truncate(path, mib) },
		"a hole": func(path string) error {
			f, err := os.OpenFile(path, os.O_RDWR, 0)
			if err != nil {
				return err
			}
			defer f.Close()
			return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 2*mib, ChunkSize)
		},
	} {
		for _, restart := range []bool{true, false} {
			if what == "nothing" && !restart {
				continue
			}
			t.Run(what, func(t *testing.T) {
				path := t.TempDir()
				c := mustOpen(t, one(path, 64*mib))
				f := mustAcquire(t, c, info)
				put(t, f, 0, 3*mib)
				wantPart(t, f, 0, 3*mib, 0)
				if restart {
					f.Release()
					if err := c.Close(); err != nil {
						t.Fatal(err)
					}
				}
				if err := spoil(dirPath{path}.data(1)); err != nil {
					t.Fatal(err)
				}
				if restart {
					c = mustOpen(t, one(path, 64*mib))
					f = mustAcquire(t, c, info)
				}
				if ready, _, _, err := openRange(f, 2*mib, mib, 0); err == nil {
					t.Fatalf("%d bytes are ready that nobody verified", ready)
				}
				wait.Until(t, "it is right again", func() bool {
					f.ReadAt(make([]byte, mib), 2*mib)
					put(t, f, 2*mib, mib)
					ready, file, _, err := openRange(f, 2*mib, mib, 0)
					if err != nil || ready < mib {
						return false
					}
					defer file.Close()
					wantPartBytes(t, file, info, 2*mib, mib)
					return true
				})
			})
		}
	}
}

// What is held in part cannot be evicted, so it may be half of the cache only.
func TestLentPartsAreBounded(t *testing.T) {
	c := mustOpen(t, one(t.TempDir(), 32*mib))
	var files []*File
	for id := int64(1); id <= 3; id++ {
		f := mustAcquire(t, c, FileInfo{ID: id, Length: 7 * mib, BlockSize: mib})
		put(t, f, 0, mib)
		files = append(files, f)
	}
	first, _ := wantPart(t, files[0], 0, mib, 0)
	wantPart(t, files[1], 0, mib, 0)
	if _, _, _, err := openRange(files[2], 0, mib, 0); err != ErrTooMany {
		t.Errorf("the third: %v", err)
	}
	if _, _, _, err := openRange(mustAcquire(t, c, FileInfo{ID: 4, Length: 20 * mib, BlockSize: mib}), 0, mib, 0); err != ErrMiss {
		t.Errorf("of what is not there: %v", err)
	}
	first.Close()
	wait.Until(t, "there is room", func() bool {
		c.evictor.wake()
		_, file, _, err := openRange(files[2], 0, mib, 0)
		if err == nil {
			file.Close()
		}
		return err == nil
	})
}

// Evicting a block makes a hole in the data file, which is no reason to distrust the rest.
func TestEvictionIsNotTakenForTampering(t *testing.T) {
	c := mustOpen(t, one(t.TempDir(), 64*mib))
	f := mustAcquire(t, c, FileInfo{ID: 1, Length: 8 * mib, BlockSize: 4 * mib})
	put(t, f, 0, 8*mib)
	b := c.table.lookup(1).mu.body
	if c.evictor.evictBlock(b.blocks.Get(0)) == 0 {
		t.Fatal("nothing was evicted")
	}
	wantPart(t, f, 4*mib, 4*mib, 0)
}

// Small files are opened and closed by the thousand: those that were given back are in nobody's way, also before the
// evictor looks.
func TestWhatWasGivenBackIsNotCounted(t *testing.T) {
	o := one(t.TempDir(), 32*mib)
	o.SharedFiles = 4
	c := mustOpen(t, o)
	for id := int64(1); id <= 5; id++ {
		f := mustAcquire(t, c, FileInfo{ID: id, Length: mib, BlockSize: mib})
		put(t, f, 0, mib)
		file, _ := wantPart(t, f, 0, mib, 0)
		file.Close()
	}
}

// By default a file on a disk goes only to readers that verify, with its checksums. A file in memory goes to all.
func TestDisksAreNotTrusted(t *testing.T) {
	memory, err := os.MkdirTemp("/dev/shm", "goosefs-test-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(memory) })
	for _, path := range []string{t.TempDir(), memory} {
		o := one(path, 16*mib)
		o.Memory = []string{path} // a name proves nothing
		c, err := Open(o)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		want := ErrUntrusted
		if host.InMemory(path) {
			want = nil
		}
		info := FileInfo{ID: 1, Length: 2*mib + 9, BlockSize: 4 * mib}
		f := mustAcquire(t, c, info)
		put(t, f, 0, info.Length)
		whole, errWhole := c.OpenShared(1)
		_, part, _, errPart := openRange(f, 0, mib, 0)
		whole.Close() // nil is fine
		part.Close()
		if errWhole != want || errPart != want {
			t.Errorf("%s: %v and %v, want %v", path, errWhole, errPart, want)
		}
		r, err := f.OpenSharedRange(2*mib-1, mib, 0, true)
		r.File.Close()
		sums := []uint32{checksum(original(info, 2*mib-ChunkSize, ChunkSize)), checksum(original(info, 2*mib, 9))}
		if err != nil || r.Ready != 10 || !slices.Equal(r.Sums, sums) {
			t.Errorf("%s, for a reader that verifies: %+v, %v", path, r, err)
		}
	}
}

// A file that is cached whole needs no more room, so it is lent whatever its size.
func TestLargeCompleteFileIsLent(t *testing.T) {
	c := mustOpen(t, one(t.TempDir(), 8*mib))
	f := mustAcquire(t, c, FileInfo{ID: 1, Length: 5 * mib, BlockSize: mib})
	put(t, f, 0, 5*mib)
	wantPart(t, f, 0, mib, 0)
}
