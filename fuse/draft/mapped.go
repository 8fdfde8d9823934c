package draft

import (
	"context"
	"maps"
	"slices"

	"goosefs/internal/client"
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
func (f *localFile) sharedBefore(off, n int64) (pages extent.Spans, was []byte, err error) {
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
func (f *localFile) markUnchanged(s extent.Span, now, was []byte) {
	for from := s.From; from < s.To; {
		to, written := f.Written.Next(from, s.To)
		f.Unchanged.set(from, to, func(at int64, marked bool) bool { return now[at-s.From] == was[at-s.From] && (marked || !written) })
		from = to
	}
}

// mappedEnd is where the pages of a mapping end. If appended bytes have yet to move down, those pages must not cover their new place.
func (f *localFile) mappedEnd() int64 {
	if !f.shrinksAtCatchUp() || f.Tail == nil {
		return f.size()
	}
	_, below := f.splitTail()
	return below.length(f.newer.Length)
}

// cutMapped is for a later version of some length. If another host has shortened the file, what only mappings wrote behind its end is gone.
func (f *sendingFile) cutMapped(length int64) {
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

// unchanged marks the written bytes that only came along with a shared page, see shared_pages.go. They are read from the version, and are
// never published. Spans would not do: a program that writes one column of an array changes millions of them.
type unchanged map[int64]marks // by offset, without empty ones

const marksSize = 4096 // bytes of the file

// marks has a bit for each byte.
type marks []byte

func (m marks) has(i int64) bool { return m != nil && m[i/8]&(1<<(i%8)) != 0 }

// set decides anew for each byte between two offsets.
func (u *unchanged) set(from, to int64, is func(at int64, was bool) bool) {
	for start := from / marksSize * marksSize; start < to; start += marksSize {
		m := (*u)[start]
		if m == nil {
			m = make(marks, marksSize/8)
		}
		for i := max(from-start, 0); i < min(to-start, marksSize); i++ {
			if was := m.has(i); is(start+i, was) != was {
				m[i/8] ^= 1 << (i % 8)
			}
		}
		if delete(*u, start); slices.Max(m) > 0 {
			u.update(unchanged{start: m})
		}
	}
}

// update takes over other marks.
func (u *unchanged) update(other unchanged) {
	if *u == nil && len(other) > 0 {
		*u = make(unchanged)
	}
	maps.Copy(*u, other)
}

// near are the marks in or near some spans. They are no copies.
func (u unchanged) near(spans ...extent.Span) (part unchanged) {
	for _, s := range spans {
		for start := s.From / marksSize * marksSize; start < s.To && len(u) > 0; start += marksSize {
			if m := u[start]; m != nil {
				part.update(unchanged{start: m})
			}
		}
	}
	return part
}

func (u unchanged) clone() unchanged {
	copied := maps.Clone(u)
	for start, m := range copied {
		copied[start] = slices.Clone(m)
	}
	return copied
}

// around are the parts of a range that are near marks.
func (u unchanged) around(from, to int64) (near extent.Spans) {
	for start := from / marksSize * marksSize; start < to && len(u) > 0; start += marksSize {
		if u[start] != nil {
			near = near.Add(max(from, start), min(to, start+marksSize))
		}
	}
	return near
}

// clear removes the marks between two offsets.
func (u *unchanged) clear(from, to int64) {
	for _, s := range u.around(from, to) {
		u.set(s.From, s.To, func(int64, bool) bool { return false })
	}
}

// restore copies the marked bytes of a range from the version.
func (u unchanged) restore(p, version []byte, off int64) {
	end := off + int64(len(p))
	for start := off / marksSize * marksSize; start < end; start += marksSize {
		for m, at := u[start], max(start, off); m != nil && at < min(start+marksSize, end); at++ {
			if m.has(at - start) {
				p[at-off] = version[at-off]
			}
		}
	}
}

// spans lists the marked bytes, unless that takes more than so many spans.
func (u unchanged) spans(most int) (all extent.Spans, listed bool) {
	for _, start := range slices.Sorted(maps.Keys(u)) {
		for m, i := u[start], int64(0); i < marksSize; i++ {
			if m.has(i) {
				all = all.Add(start+i, start+i+1)
			}
		}
		if len(all) > most {
			return nil, false
		}
	}
	return all, true
}

// Separate marks the bytes of shared pages that mappings have written back as they were.
func (f *sendingFile) Separate(ctx context.Context, pages []client.Span) error {
	f.mu.RLock()
	mapped := f.OnlyMapped.Common(pages).Widened(pageSize())
	f.mu.RUnlock()
	compared := int64(0) // all below this offset
	err := f.inPieces(ctx, mapped, func(was []byte, off int64) error {
		compared = off
		spans := f.OnlyMapped.Common(f.Written.Within(off, off+int64(len(was))))
		if len(spans) == 0 {
			return nil
		}
		if err := f.readKept(ctx, was, off); err != nil {
			return err
		}
		for _, s := range spans {
			now := make([]byte, s.To-s.From)
			if _, err := f.checked().ReadAt(now, s.From); err != nil {
				return err
			}
			f.Unchanged.set(s.From, s.To, func(at int64, is bool) bool { return is || now[at-s.From] == was[at-off] })
		}
		compared += int64(len(was))
		return f.files.journal.note(entry{File: f.number, Unchanged: f.Unchanged.near(spans...)})
	})
	if err != nil && ctx.Err() == nil {
		f.dropUnclear(mapped.Within(compared, noEnd))
	}
	return err
}

// dropUnchanged takes the marked bytes from the written ones, if one patch can have what is left.
func (f *sendingFile) dropUnchanged() {
	f.Unchanged = f.Unchanged.near(f.Written...)
	marked, listed := f.Unchanged.spans(mostSpans)
	if !listed || len(marked) == 0 {
		return
	}
	defer f.countCut(f.size())
	for _, s := range marked {
		f.Written, f.OnlyMapped = f.Written.Without(s.From, s.To), f.OnlyMapped.Without(s.From, s.To)
	}
	f.Unchanged = nil
	f.noteIfPossible()
}
