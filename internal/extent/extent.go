// Package extent says which bytes a version of a file consists of. A version that was changed in part is a [List] of pieces of other
// versions and of patches, which are its sources. Sources never change, and never are lists themselves.
package extent

import (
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
