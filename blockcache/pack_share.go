package blockcache

import (
	"io/fs"
	"os"
	"syscall"

	"goosefs/internal/pack"

	"golang.org/x/sys/unix"
)

// Other processes read packed files by two descriptors: the pack, and a copy of its index in a file in memory. They verify what they
// read, so they hold no lock and prevent no eviction. The copy is emptied when it is out of date for good: the index has grown, or
// the pack is closed.

// PackID identifies a pack while the cache is open. 0 is none.
type PackID uint64

// Packed returns the pack that holds the file, or 0. It counts as a use of the file.
func (f *File) Packed() PackID {
	if b := f.cache.touchPacked(f.entry); b != nil {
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

// UsedPacked ranks files that another process has read from a pack. It returns ErrMiss if there is no such pack any more.
func (c *Cache) UsedPacked(id PackID, files []int64) error {
	for _, file := range files {
		if e := c.lookup(file); e != nil {
			c.touchPacked(e)
		}
	}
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
	err = c.withPack(id, func(_ *dir, p *packFile) error {
		if err := p.shareLocked(); err != nil {
			return &fs.PathError{Op: "share", Path: indexName, Err: err}
		}
		fd, err := unix.FcntlInt(p.shared.Fd(), unix.F_DUPFD_CLOEXEC, 0)
		if err != nil {
			return &fs.PathError{Op: "share", Path: indexName, Err: err}
		}
		f = os.NewFile(uintptr(fd), indexName)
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

// shareLocked makes the copy of the index if there is none.
func (p *packFile) shareLocked() error {
	if p.shared != nil {
		return nil
	}
	fd, err := unix.MemfdCreate(indexName, unix.MFD_CLOEXEC)
	if err != nil {
		return err
	}
	p.shared = os.NewFile(uintptr(fd), indexName)
	if _, err = p.shared.WriteAt(p.index.Bytes(), 0); err != nil {
		p.unshareLocked()
	}
	return err
}

// publishLocked repeats a change of the index in its copy.
func (p *packFile) publishLocked(changed pack.Extent) {
	table := p.index.Bytes()
	if p.shared == nil || changed.Size == 0 {
		return
	}
	if changed.Size == int64(len(table)) {
		p.unshareLocked()
	} else if _, err := p.shared.WriteAt(table[changed.At:][:changed.Size], changed.At); err != nil {
		p.unshareLocked()
	}
}

func (p *packFile) unshareLocked() {
	if p.shared != nil {
		_ = p.shared.Truncate(0)
		_ = p.shared.Close()
		p.shared = nil
	}
}
