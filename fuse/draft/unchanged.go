package draft

import (
	"context"
	"maps"
	"slices"

	"goosefs/internal/client"
	"goosefs/internal/extent"
)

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
func (f *File) Separate(ctx context.Context, pages []client.Span) error {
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
func (f *File) dropUnchanged() {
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
