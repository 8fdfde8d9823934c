package draft

import (
	"context"
	"os"
	"slices"
	"sync"

	"goosefs/internal/client"
	"goosefs/internal/extent"

	"golang.org/x/sys/unix"
)

// given is a copy of what the kernel's shared pages had when the mount last saw them, see shared_pages.go. Bytes that it lacks are taken to
// be those of the file as it is here.
type given struct {
	copies *os.File // at their offsets; nil: there are none
	have   extent.Spans

	missed   extent.Spans // could not be copied, see unclear.go
	missedAt int64        // the revision when the first of them was
}

// cached are the pages of a file that the kernel may have. Its lock is taken last.
type cached struct {
	mu    sync.Mutex
	pages extent.Spans
}

func (c *cached) add(from, to int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pages = addPages(c.pages, extent.Spans{{From: from, To: to}}.Widened(pageSize()))
}

func (c *cached) addAll() { c.add(0, noEnd/2) }

func (c *cached) among(pages extent.Spans) extent.Spans {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pages.Common(pages)
}

// put copies bytes. Copies take at most half of the folder's free room: what programs write needs it more.
func (g *given) put(dir string, p []byte, off int64) (err error) {
	if g.copies == nil {
		if g.copies, err = openUnnamed(dir); err != nil {
			return err
		}
	}
	var st unix.Statfs_t
	if unix.Fstatfs(int(g.copies.Fd()), &st) == nil && st.Blocks > 0 && int64(st.Bavail)*st.Bsize < g.have.Bytes()+2*int64(len(p)) {
		return unix.ENOSPC
	}
	if _, err = g.copies.WriteAt(p, off); err == nil {
		g.have = g.have.Add(off, off+int64(len(p)))
	}
	return err
}

// keep forgets all bytes but those of some pages.
func (g *given) keep(pages extent.Spans) {
	if g.have, g.missed = g.have.Common(pages), g.missed.Common(pages); g.copies == nil {
		return
	}
	if len(g.have) == 0 {
		g.copies.Close()
		g.copies = nil
		return
	}
	at := int64(0)
	for _, s := range g.have { // if these calls fail, the room comes back at the close
		_ = unix.Fallocate(int(g.copies.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, at, s.From-at)
		at = s.To
	}
	_ = g.copies.Truncate(at)
}

// Gave notes that the kernel has filled pages with these bytes, and with zeros up to a length.
func (f *File) Gave(p []byte, off int64, length int) {
	end := off + int64(length)
	if f.cached.add(off, end); !f.mappable.Load() {
		return
	}
	f.mu.RLock()
	matters := len(f.given.have.Within(off, end))+len(f.given.missed.Within(off, end))+len(f.sharedWithin(off, end)) > 0
	if f.mu.RUnlock(); matters {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.noteGiven(append(slices.Clip(p), make([]byte, length-len(p))...), off)
	}
}

// noteGiven is called with bytes that the kernel's pages have now.
func (f *File) noteGiven(p []byte, off int64) {
	end := off + int64(len(p))
	if f.cached.add(off, end); !f.mappable.Load() {
		return
	}
	f.given.have, f.given.missed = f.given.have.Without(off, end), f.given.missed.Without(off, end)
	for _, s := range f.sharedWithin(off, end) {
		if f.given.put(f.files.opts.Dir, p[s.From-off:s.To-off], s.From) != nil {
			f.miss(s)
		}
	}
}

// forgetGiven drops the copies of pages that are shared no more.
func (f *File) forgetGiven() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.given.keep(f.sharedWithin(0, noEnd))
}

// lastGiven reads what the kernel's pages had.
func (f *File) lastGiven(ctx context.Context, p []byte, off int64) (err error) {
	for at, end := off, off+int64(len(p)); at < end && err == nil; {
		to, copied := f.given.have.Next(at, end)
		if part := p[at-off : to-off]; copied {
			_, err = f.given.copies.ReadAt(part, at)
		} else {
			err = f.readOver(part, at, func(p []byte, off int64) error { return f.readUncopied(ctx, p, off) })
		}
		at = to
	}
	return err
}

// CopyPages copies shared pages that the kernel may have, and may write back too late.
func (f *File) CopyPages(ctx context.Context, pages []client.Span) error {
	inside := f.cached.among(pages).Common(extent.Spans{{To: f.Info().Length}}.Widened(pageSize()))
	err := f.inPieces(ctx, inside, func(buf []byte, off int64) error {
		if end := off + int64(len(buf)); !f.mappable.Load() || f.given.have.Within(off, end).Bytes() == end-off {
			return nil
		}
		if err := f.lastGiven(ctx, buf, off); err != nil {
			return err
		}
		return f.given.put(f.files.opts.Dir, buf, off)
	})
	if err != nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.miss(inside...) // a copy counts first, where there is one
	}
	return err
}
