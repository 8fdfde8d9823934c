package extent

import (
	"cmp"
	"slices"
	"sort"
)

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
