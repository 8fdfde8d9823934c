package blockcache

import (
	"io/fs"
	"iter"
	"os"
	"sync"
	"syscall"

	"goosefs/blockcache/pack"

	"golang.org/x/sys/unix"
)

// Other processes read packed files by two descriptors: the pack, and a [sharedIndex]. They verify what they
// read, so they hold no lock and prevent no eviction.

// PackID identifies a pack while the cache is open. 0 is none.
type PackID uint64

// Packed returns the pack that holds the file, or 0. It counts as a use of the file.
func (f *File) Packed() PackID {
	if b := f.cache.touchPacked(f.entry); b != nil {
		b.packed.pack.shared.update(f.entry.info.ID, b.packed.at, true)
		return b.packed.pack.id
	}
	return 0
}

// touchPacked ranks a file as used and returns its body, if that is in a pack.
func (c *Cache) touchPacked(e *entry) *body {
	e.mu.Lock()
	defer e.mu.Unlock()
	b := e.mu.body
	if b == nil || b.packed == nil {
		return nil
	}
	b.dir.readWhole(b.blocks.Get(0), c.touches.Add(1))
	return b
}

// CheckPack returns ErrMiss if there is no such pack any more.
func (c *Cache) CheckPack(id PackID) error {
	return c.withPack(id, func(*dir, *packFile) error { return nil })
}

// OpenPack opens a pack for another process to read. It returns ErrMiss if there is no such pack any more. The caller closes the file.
func (c *Cache) OpenPack(id PackID) (f *os.File, err error) {
	err = c.withPack(id, func(d *dir, p *packFile) error {
		if f, err = os.OpenFile(d.packPath(), os.O_RDONLY|syscall.O_NOFOLLOW, 0); err != nil {
			return err
		}
		if s, err := (osFile{f}).stat(); err != nil || s.dev != p.state.dev || s.ino != p.state.ino {
			_ = f.Close()
			f = nil
			return errReplaced
		}
		return nil
	})
	return f, err
}

// OpenPackIndex is [Cache.OpenPack] for the pack's index.
func (c *Cache) OpenPackIndex(id PackID) (f *os.File, err error) {
	err = c.withPack(id, func(d *dir, p *packFile) error {
		if f, err = p.shared.open(p.records, d.packedFiles(0, p.size)); err != nil {
			return &fs.PathError{Op: "share", Path: indexName, Err: err}
		}
		return nil
	})
	return f, err
}

const indexName = "goosefs-pack-index"

// withPack calls do under the lock of a pack.
func (c *Cache) withPack(id PackID, do func(*dir, *packFile) error) error {
	for _, d := range c.dirs {
		d.packer.mu.Lock()
		if p := d.packer.mu.current; p != nil && p.id == id {
			defer d.packer.mu.Unlock()
			return do(d, p)
		}
		d.packer.mu.Unlock()
	}
	return ErrMiss
}

// sharedIndex is a [pack.Index] in a file in memory, which is made when a process first asks. It is emptied for good when the pack
// outgrows it or is closed. A reader that misses a file asks for it, and [File.Packed] enters it.
type sharedIndex struct {
	mu   sync.Mutex // after packer.mu, before dir.mu
	file *os.File   // nil: nobody has asked
	size int64
}

// sharedMost is how many files a shared index is made for at most. It then takes 64 MiB.
const sharedMost = 2 << 20

// sharedAtOnce is how many files are entered while the first reader waits. A larger index is filled in the background.
const sharedAtOnce = 1 << 15

// open returns a new descriptor of the index. If there is none, it is made of n files.
func (x *sharedIndex) open(n int, files iter.Seq[packedFile]) (*os.File, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.file == nil {
		fd, err := unix.MemfdCreate(indexName, unix.MFD_CLOEXEC)
		if err != nil {
			return nil, err
		}
		room := min(n+n/2, sharedMost)
		x.file, x.size = os.NewFile(uintptr(fd), indexName), pack.IndexSize(room)
		if n <= sharedAtOnce {
			_, err = x.file.WriteAt(indexOf(files, room), 0)
		} else if err = x.file.Truncate(x.size); err == nil {
			go x.fill(x.file, files, room)
		}
		if err != nil {
			x.closeLocked()
			return nil, err
		}
	}
	fd, err := unix.FcntlInt(x.file.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), indexName), nil
}

// fill writes the table of an index that is in use. It may undo updates that came meanwhile: each entry is only a hint.
func (x *sharedIndex) fill(to *os.File, files iter.Seq[packedFile], room int) {
	table := indexOf(files, room)
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.file == to {
		_, _ = to.WriteAt(table, 0) // or readers ask for each file
	}
}

func indexOf(files iter.Seq[packedFile], room int) []byte {
	index := pack.NewIndex(room)
	for f := range files {
		if room--; room < 0 {
			break
		}
		index.Set(f.id, f.at.At)
	}
	return index.Bytes()
}

// update notes that a file is in a place, or is there no longer.
func (x *sharedIndex) update(id int64, at pack.Extent, present bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.file != nil && pack.Update(x.file, x.size, id, at.At, present) != nil {
		x.closeLocked()
	}
}

// fit closes an index that is too small for n files.
func (x *sharedIndex) fit(n int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if min(n, sharedMost) > pack.Capacity(x.size) {
		x.closeLocked()
	}
}

func (x *sharedIndex) close() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.closeLocked()
}

func (x *sharedIndex) closeLocked() {
	if x.file != nil {
		_ = x.file.Truncate(0)
		_ = x.file.Close()
		x.file = nil
	}
}
