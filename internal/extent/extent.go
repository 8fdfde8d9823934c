// Package extent says which bytes a version of a file consists of. A version that was changed in part is a [List] of pieces of other
// versions and of patches, which are its sources. Sources never change, and never are lists themselves.
package extent

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"
	"sort"
)

// Extent is a piece of a file.
type Extent struct {
	Offset, Length int64 // in the file
	Source, At     int64 // id of what has the bytes, and their offset there
}

// End is the offset behind the extent.
func (e Extent) End() int64 { return e.Offset + e.Length }

// clip is the part of an extent between two offsets. Its length is not above 0 if there is none.
func (e Extent) clip(from, to int64) Extent {
	from, to = max(from, e.Offset), min(to, e.End())
	return Extent{from, to - from, e.Source, e.At + from - e.Offset}
}

// inLine says whether two extents have the same bytes wherever both reach.
func (e Extent) inLine(o Extent) bool { return e.Source == o.Source && e.At-e.Offset == o.At-o.Offset }

// List is extents in order that do not overlap. What lies between them is zeros. Its methods leave it as it is.
type List []Extent

// Whole is the list of a file that is its own source.
func Whole(id, length int64) List { return List{}.append(Extent{Length: length, Source: id}) }

// append adds an extent at the end, in place. It joins one that it continues.
func (l List) append(e Extent) List {
	switch last := len(l) - 1; {
	case e.Length <= 0:
	case last >= 0 && l[last].End() == e.Offset && l[last].inLine(e):
		l[last].Length += e.Length
	default:
		return append(l, e)
	}
	return l
}

// From is the extents that end behind an offset, whole. It shares the list's memory.
func (l List) From(off int64) List {
	return l[sort.Search(len(l), func(i int) bool { return l[i].End() > off }):]
}

// Within is the part between two offsets.
func (l List) Within(from, to int64) List { return List{}.appendWithin(l, from, to) }

func (l List) appendWithin(of List, from, to int64) List {
	for _, e := range of.From(from) {
		if e.Offset >= to {
			break
		}
		l = l.append(e.clip(from, to))
	}
	return l
}

const noEnd = 1<<63 - 1

// With lays another list over this one.
func (l List) With(over List) List {
	out, at := make(List, 0, len(l)+2*len(over)), int64(0)
	for _, e := range over {
		out, at = out.appendWithin(l, at, e.Offset).append(e), e.End()
	}
	return out.appendWithin(l, at, noEnd)
}

// Rebased takes from another version, by its id, all that it has in common with that one. other is that version's list.
func (l List) Rebased(other List, id int64) List {
	var common List
	for _, e := range l {
		for _, o := range other.From(e.Offset) {
			if o.Offset >= e.End() {
				break
			}
			if o = o.clip(e.Offset, e.End()); o.inLine(e) {
				common = common.append(Extent{o.Offset, o.Length, id, o.Offset})
			}
		}
	}
	return l.With(common)
}

// Sources are the ids of all sources, in rising order.
func (l List) Sources() []int64 {
	ids := make([]int64, len(l))
	for i, e := range l {
		ids[i] = e.Source
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// A list is kept short by writing a range of it anew.
const (
	shortList  = 512     // from here on that is done if it is cheap
	cheapRange = 1 << 20 // bytes
	longList   = 8192    // from here on it is done at any price
	longExcess = 64      // extents by which a long list then gets shorter than that
)

// Crowded is the range that should become one extent now; it is empty if the list may stay as it is.
func (l List) Crowded() (from, to int64) {
	switch {
	case len(l) >= longList:
		return l.narrowest(len(l) - longList + longExcess)
	case len(l) >= shortList:
		if from, to = l.narrowest(shortList / 2); to-from <= cheapRange {
			return from, to
		}
	}
	return 0, 0
}

// narrowest is the shortest range that has n extents.
func (l List) narrowest(n int) (from, to int64) {
	from, to = l[0].Offset, l[n-1].End()
	for i := n; i < len(l); i++ {
		if first := l[i-n+1].Offset; l[i].End()-first < to-from {
			from, to = first, l[i].End()
		}
	}
	return from, to
}

// Encode gives a list in some ten bytes for each extent: its numbers as differences from those before. The format is stored.
func (l List) Encode() []byte {
	b, last := make([]byte, 0, 16*len(l)), Extent{}
	for _, e := range l {
		for _, n := range [...]int64{e.Offset - last.End(), e.Length, e.Source - last.Source, e.At} {
			b = binary.AppendVarint(b, n)
		}
		last = e
	}
	return b
}

// Decode is the inverse of [List.Encode].
func Decode(b []byte) (List, error) {
	l, last := make(List, 0, len(b)/8), Extent{}
	for len(b) > 0 {
		var n [4]int64
		for i := range n {
			size := 0
			if n[i], size = binary.Varint(b); size <= 0 {
				return nil, errors.New("a list of extents is cut off")
			}
			b = b[size:]
		}
		if last = (Extent{last.End() + n[0], n[1], last.Source + n[2], n[3]}); n[0] < 0 || last.Length <= 0 || last.At < 0 {
			return nil, errors.New("a list of extents is out of order")
		}
		l = append(l, last)
	}
	return l, nil
}

// Span is the bytes from one offset up to another.
type Span struct{ From, To int64 }

// Spans are in order, and none touches the next. Add, Without and Cut change them in place.
type Spans []Span

// Add returns the spans with the bytes from one offset up to another.
func (r Spans) Add(from, to int64) Spans {
	if from >= to {
		return r
	}
	first, _ := slices.BinarySearchFunc(r, from, func(s Span, at int64) int { return cmp.Compare(s.To, at) })
	last := first
	for last < len(r) && r[last].From <= to {
		from, to = min(from, r[last].From), max(to, r[last].To)
		last++
	}
	return slices.Replace(r, first, last, Span{from, to})
}

// Without returns the spans without the bytes from one offset up to another.
func (r Spans) Without(from, to int64) Spans {
	first, last := r.overlapping(from, to)
	if first == last {
		return r
	}
	left := slices.DeleteFunc(Spans{{r[first].From, from}, {to, r[last-1].To}}, func(s Span) bool { return s.From >= s.To })
	return slices.Replace(r, first, last, left...)
}

// overlapping gives the bounds of the spans that have bytes between two offsets.
func (r Spans) overlapping(from, to int64) (first, last int) {
	first = sort.Search(len(r), func(i int) bool { return r[i].To > from })
	for last = first; from < to && last < len(r) && r[last].From < to; {
		last++
	}
	return first, last
}

// Cut returns the spans without what is behind an offset.
func (r Spans) Cut(end int64) Spans {
	for len(r) > 0 && r[len(r)-1].From >= end {
		r = r[:len(r)-1]
	}
	if len(r) > 0 {
		r[len(r)-1].To = min(r[len(r)-1].To, end)
	}
	return r
}

// Within is a copy of the part between two offsets.
func (r Spans) Within(from, to int64) (part Spans) {
	first, last := r.overlapping(from, to)
	for _, s := range r[first:last] {
		part = append(part, Span{max(s.From, from), min(s.To, to)})
	}
	return part
}

// Common is a copy of the part that is in other spans too.
func (r Spans) Common(other Spans) (part Spans) {
	for _, s := range other {
		part = append(part, r.Within(s.From, s.To)...)
	}
	return part
}

// Widened is a copy in which each span reaches to the next multiples of a size.
func (r Spans) Widened(size int64) (wide Spans) {
	for _, s := range r {
		wide = wide.Add(s.From/size*size, (s.To+size-1)/size*size)
	}
	return wide
}

// Next is the piece that begins at an offset: to where it reaches, at most to end, and whether it is in the spans.
func (r Spans) Next(at, end int64) (to int64, in bool) {
	switch i := sort.Search(len(r), func(i int) bool { return r[i].To > at }); {
	case i == len(r):
		return end, false
	case at < r[i].From:
		return min(r[i].From, end), false
	default:
		return min(r[i].To, end), true
	}
}

// End is the offset behind the last span; 0 if there is none.
func (r Spans) End() int64 {
	if len(r) == 0 {
		return 0
	}
	return r[len(r)-1].To
}

// Bytes is the length of all spans together.
func (r Spans) Bytes() (n int64) {
	for _, s := range r {
		n += s.To - s.From
	}
	return n
}

// Joined is a copy of at most n spans: the smallest gaps are closed.
func (r Spans) Joined(n int) (joined Spans) {
	if len(r) <= n {
		return slices.Clone(r)
	}
	gaps := make([]int64, len(r)-1)
	for i := range gaps {
		gaps[i] = r[i+1].From - r[i].To
	}
	slices.Sort(gaps)
	widest, left := gaps[len(r)-n-1], len(r)-n
	narrower, _ := slices.BinarySearch(gaps, widest)
	left -= narrower // of the widest ones that are closed
	for _, s := range r {
		if last := len(joined) - 1; last >= 0 {
			if gap := s.From - joined[last].To; gap < widest || gap == widest && left > 0 {
				if joined[last].To = s.To; gap == widest {
					left--
				}
				continue
			}
		}
		joined = append(joined, s)
	}
	return joined
}

// Valid says whether the spans are in order, and none is empty or before 0.
func (r Spans) Valid() bool {
	at := int64(0)
	for _, s := range r {
		if s.From < at || s.To <= s.From {
			return false
		}
		at = s.To
	}
	return true
}

// Bounds lists From and To of each span, for a message.
func (r Spans) Bounds() (bounds []int64) {
	for _, s := range r {
		bounds = append(bounds, s.From, s.To)
	}
	return bounds
}

// SpansOf is the inverse of [Spans.Bounds].
func SpansOf(bounds []int64) (r Spans) {
	for pair := range slices.Chunk(bounds, 2) {
		r = append(r, Span{pair[0], pair[len(pair)-1]})
	}
	return r
}

// Fill says whether they begin at 0, have no gap, and reach at least so far.
func (r Spans) Fill(length int64) bool { return len(r) == 1 && r[0].From == 0 && r[0].To >= length }
