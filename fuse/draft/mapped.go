package draft

import (
	"context"

	"goosefs/internal/extent"
)

// WriteInside writes pages of a mapping. Those never make a file longer: what is behind its end has been cut off by another host.
func (f *File) WriteInside(p []byte, off int64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	inside := func() []byte { return p[:max(0, min(int64(len(p)), f.mappedEnd()-off))] }
	if p = inside(); len(p) == 0 {
		return nil
	}
	return f.withRoom(&off, int64(len(p)), func() error {
		if p = inside(); len(p) == 0 { // the wait may have brought a later version
			return nil
		}
		compared, was, err := f.sharedBefore(off, int64(len(p)))
		if err != nil {
			return err
		}
		written := extent.Span{From: off, To: off + int64(len(p))}
		before := f.Unchanged.near(written).clone()
		for _, s := range compared {
			f.markUnchanged(s, p[s.From-off:], was[s.From-off:])
		}
		if err = f.commit(p, entry{Written: &written, Mapped: true, Unchanged: f.Unchanged.near(written)}); err != nil {
			f.Unchanged.clear(written.From, written.To)
			f.Unchanged.update(before)
		}
		return err
	})
}

// sharedBefore reads what the kernel had in the shared pages of a range. was has the length of the range.
func (f *File) sharedBefore(off, n int64) (pages extent.Spans, was []byte, err error) {
	pages = f.sharedWithin(off, off+n)
	for _, s := range append(f.Unchanged.around(off, off+n), f.given.missed.Within(off, off+n)...) { // those were shared
		pages = pages.Add(s.From, s.To)
	}
	if len(pages) > 0 {
		was = make([]byte, n)
	}
	for _, s := range pages {
		if err := f.lastGiven(context.Background(), was[s.From-off:s.To-off], s.From); err != nil {
			return nil, nil, err
		}
	}
	return pages, was, nil
}

// markUnchanged is called before a span of a mapping counts as written. Bytes that were written before still count.
func (f *File) markUnchanged(s extent.Span, now, was []byte) {
	for from := s.From; from < s.To; {
		to, written := f.Written.Next(from, s.To)
		f.Unchanged.set(from, to, func(at int64, marked bool) bool { return now[at-s.From] == was[at-s.From] && (marked || !written) })
		from = to
	}
}

// mappedEnd is where the pages of a mapping end. If appended bytes have yet to move down, those pages must not cover their new place.
func (f *File) mappedEnd() int64 {
	if !f.shrinksAtCatchUp() || f.Tail == nil {
		return f.size()
	}
	_, below := f.splitTail()
	return below.length(f.newer.Length)
}

// cutMapped is for a later version of some length. If another host has shortened the file, what only mappings wrote behind its end is gone.
func (f *File) cutMapped(length int64) {
	length = max(length, f.Least)
	if length >= f.OnlyMapped.End() || length >= f.info.Length || f.turn != nil || f.doubt != nil || f.Behind || f.stage == removed {
		return
	}
	defer f.countCut(f.size())
	for _, s := range f.OnlyMapped.Within(length, noEnd) {
		f.Written = f.Written.Without(s.From, s.To)
	}
	f.OnlyMapped = f.OnlyMapped.Cut(length)
	f.upload.Change(length, noEnd)
	f.sendAhead(length)
	f.showUpload()
	f.noteIfPossible()
}
