package draft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/extent"

	"golang.org/x/sys/unix"
)

// The kernel writes a mapping back in whole pages. Such a page would undo what another host has written to its other bytes. So the leader
// notifies the writers of a file of a patch before it applies it, and its pages are then shared: of those, only the bytes count that a program has changed.
//
//  1. The mount has the kernel write the pages back and drop them, while the version that they came from can still be read. If it cannot wait
//     for that, it copies them.
//  2. [File.Separate] compares them with that version, and notes the unchanged bytes: mapped.go.
//  3. The version is about to go. So what the kernel gets of those pages from now on is copied, to be compared later: [given].
//  4. A patch with whole pages is applied only if no other has come first, or none of the pages has become shared: patch.go.

// mostShared bounds the spans that are noted for a file. Beyond it the pages between them count too.
const mostShared = 4096

func pageSize() int64 { return int64(os.Getpagesize()) }

// sharedPages are those of all files, by the number that the masters know. A file may be opened between a demand and its patch, so those
// without a draft count too. Its lock is taken last.
type sharedPages struct {
	mu            sync.Mutex
	recent, older map[int64]extent.Spans
}

func (s *sharedPages) add(file int64, pages extent.Spans) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.recent == nil {
		s.recent = make(map[int64]extent.Spans)
	}
	s.recent[file] = addPages(s.recent[file], pages)
}

func addPages(all, pages extent.Spans) extent.Spans {
	for _, p := range pages {
		all = all.Add(p.From, p.To)
	}
	if len(all) > mostShared {
		return all.Joined(mostShared / 2)
	}
	return all
}

// within is a copy of the part of a file's shared pages between two offsets.
func (s *sharedPages) within(file, from, to int64) extent.Spans {
	s.mu.Lock()
	defer s.mu.Unlock()
	pages := s.recent[file].Within(from, to)
	for _, p := range s.older[file].Within(from, to) {
		pages = pages.Add(p.From, p.To)
	}
	return pages
}

// age forgets the pages that were not added since the call before last.
func (s *sharedPages) age() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recent, s.older = nil, s.recent
}

// agePages is called every [wire.SharedFor].
func (x *Files) agePages() {
	x.shared.age()
	for _, f := range x.openFiles() {
		if f.mappable.Load() {
			go f.forgetGiven() // the file may be busy
		}
	}
}

// SharePages notes the pages that another host is about to write, and returns them. f is nil unless a mapping of this host may write to them.
func (x *Files) SharePages(d client.Demand) (f *File, pages []client.Span) {
	if len(d.Writes) == 0 {
		return nil, nil
	}
	pages = extent.Spans(d.Writes).Widened(pageSize())
	x.shared.add(d.File, pages)
	if f = x.Version(d.File); f == nil || !f.mappable.Load() {
		return nil, nil
	}
	return f, pages
}

// MayBeMapped notes that the file is open for reading and writing, until its last close. read says that the kernel may have pages of which
// [File.Gave] has not heard. It returns the pages that are shared already. The caller has the kernel drop those.
func (f *localFile) MayBeMapped(read bool) []client.Span {
	if read {
		f.cached.addAll()
	}
	f.mu.RLock()
	defer f.mu.RUnlock()
	f.mappable.Store(true)
	return f.sharedWithin(0, noEnd)
}

// sharedWithin are the shared pages between two offsets.
func (f *localFile) sharedWithin(from, to int64) extent.Spans {
	return f.files.shared.within(f.info.FileNumber(), from, to)
}

// inPieces calls do for parts of some spans, each time with the file's lock and a buffer of that size.
func (f *localFile) inPieces(ctx context.Context, spans extent.Spans, do func(buf []byte, off int64) error) error {
	buf := make([]byte, min(piece, spans.Bytes()))
	for _, s := range spans {
		for at := s.From; at < s.To; at += piece {
			f.mu.Lock()
			err := do(buf[:min(piece, s.To-at)], at)
			if f.mu.Unlock(); err != nil || ctx.Err() != nil {
				return cmp.Or(err, ctx.Err())
			}
		}
	}
	return nil
}

// given is a copy of what the kernel's shared pages had when the mount last saw them, see shared_pages.go. Bytes that it lacks are taken to
// be those of the file as it is here.
type given struct {
	copies *os.File // at their offsets; nil: there are none
	have   extent.Spans

	missed   extent.Spans // could not be copied, see [localFile.miss]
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
func (f *localFile) Gave(p []byte, off int64, length int) {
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
func (f *localFile) noteGiven(p []byte, off int64) {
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
func (f *localFile) forgetGiven() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.given.keep(f.sharedWithin(0, noEnd))
}

// lastGiven reads what the kernel's pages had.
func (f *localFile) lastGiven(ctx context.Context, p []byte, off int64) (err error) {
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
func (f *localFile) CopyPages(ctx context.Context, pages []client.Span) error {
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

// A shared page may have nothing to be compared with: its version cannot be read, or there was no room for its copy. To publish all of it
// could undo another host's acknowledged bytes. So none of it is published, and the program gets an error.

var errUnclear = fmt.Errorf("a mapped page that another host writes too could not be compared, and was dropped: %w", syscall.EIO)

// miss notes that the kernel may have pages of the present version, of which there are no copies.
func (f *localFile) miss(pages ...extent.Span) {
	g := &f.given
	if len(g.missed) == 0 {
		g.missedAt = f.info.Revision
	}
	g.missed = addPages(g.missed, pages)
}

// readUncopied reads what the version gives to the kernel's pages. For missed ones no later version can stand in.
func (f *localFile) readUncopied(ctx context.Context, p []byte, off int64) error {
	switch {
	case len(f.given.missed.Within(off, off+int64(len(p)))) == 0:
		return f.readKept(ctx, p, off)
	case f.foreign > f.given.missedAt:
		return errUnclear
	}
	err := f.readFrom(ctx, f.base, f.info.Length, p, off)
	if errors.Is(err, syscall.ESTALE) {
		return errUnclear
	}
	return err
}

// dropUnclear keeps what mappings have written to some pages from being published.
func (f *sendingFile) dropUnclear(pages extent.Spans) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.OnlyMapped.Common(pages) {
		f.Unchanged.set(s.From, s.To, func(int64, bool) bool { return true })
		f.dropped = true
	}
	f.noteIfPossible()
}
