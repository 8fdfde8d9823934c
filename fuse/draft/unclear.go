package draft

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"goosefs/internal/extent"
)

// A shared page may have nothing to be compared with: its version cannot be read, or there was no room for its copy. To publish all of it
// could undo another host's acknowledged bytes. So none of it is published, and the program gets an error.

var errUnclear = fmt.Errorf("a mapped page that another host writes too could not be compared, and was dropped: %w", syscall.EIO)

// miss notes that the kernel may have pages of the present version, of which there are no copies.
func (f *File) miss(pages ...extent.Span) {
	g := &f.given
	if len(g.missed) == 0 {
		g.missedAt = f.info.Revision
	}
	g.missed = addPages(g.missed, pages)
}

// readUncopied reads what the version gives to the kernel's pages. For missed ones no later version can stand in.
func (f *File) readUncopied(ctx context.Context, p []byte, off int64) error {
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
func (f *File) dropUnclear(pages extent.Spans) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.OnlyMapped.Common(pages) {
		f.Unchanged.set(s.From, s.To, func(int64, bool) bool { return true })
		f.dropped = true
	}
	f.noteIfPossible()
}
