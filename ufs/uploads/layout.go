package uploads

import "goosefs/internal/extent"

const (
	// MaxParts is the most parts that an upload has.
	MaxParts = 10_000
	// MinPart is the size that every store takes for a part that is not the last, and MaxPart for any.
	MinPart = 5 << 20
	MaxPart = 5<<30 - 5<<20

	partsPerSize = 1000
)

// Layout cuts a file into parts.
type Layout struct {
	First    int64 // bytes of the first part
	Grows    bool  // parts double with each thousand
	Parallel int   // the user's limit on the parts in flight; 0: none

	// Shortest and LongestCopy bound the parts of [Layout.Cut]. They are 0 if the parts have to be the regular ones.
	Shortest, LongestCopy int64 `json:"-"`

	// Follows says that the upload is not bound to the file's name, that it can be pinned, and that the file's version can be a source.
	Follows bool `json:",omitempty"`
}

// Size returns the bytes of a whole part.
func (l Layout) Size(index int) int64 {
	if !l.Grows || index < partsPerSize {
		return l.First
	}
	return min(max(l.First, MinPart)<<(index/partsPerSize), MaxPart)
}

// Start returns the offset of a part, whose index is at most [MaxParts].
func (l Layout) Start(index int) (off int64) {
	for first := 0; first < index; first += partsPerSize {
		off += int64(min(index-first, partsPerSize)) * l.Size(first)
	}
	return off
}

// IndexOf returns the part that has an offset, or [MaxParts] if none can.
func (l Layout) IndexOf(off int64) int {
	for first := 0; first < MaxParts; first += partsPerSize {
		size := l.Size(first)
		if off < size*partsPerSize {
			return first + int(off/size)
		}
		off -= size * partsPerSize
	}
	return MaxParts
}

// Count returns the number of parts of a file that is not empty. It exceeds [MaxParts] if the file is too long.
func (l Layout) Count(length int64) int { return l.IndexOf(length-1) + 1 }

// SizeIn returns the bytes of a part in a file of a length.
func (l Layout) SizeIn(length int64, index int) int64 {
	return min(l.Size(index), length-l.Start(index))
}

// Cut returns the ranges of the parts of a file, by their indexes.
//
// stored are the ranges that the store has, in order, each within one object. It can copy a part that lies within one of them. So if the
// layout allows that, the parts end where those ranges do, and no more is sent around a change than a part has to have.
func (l Layout) Cut(length int64, stored []extent.Span) (parts []extent.Span) {
	if l.Grows || l.Shortest == 0 || l.LongestCopy < 2*l.Shortest {
		for i := range l.Count(length) {
			parts = append(parts, extent.Span{From: l.Start(i), To: l.Start(i) + l.SizeIn(length, i)})
		}
		return parts
	}
	var at int64
	for _, s := range stored {
		if s.From > at {
			s.From = max(s.From, at+l.Shortest)
		}
		if s.To-s.From >= l.Shortest {
			parts = l.appendSent(parts, at, s.From)
			parts, at = appendEqual(parts, s, (s.To-s.From-1)/l.LongestCopy+1), s.To
		}
	}
	for ; at < length; at += l.First {
		parts = append(parts, extent.Span{From: at, To: min(at+l.First, length)})
	}
	return parts
}

// appendSent appends the parts of a range that other parts follow. Its last one takes a rest that would be too short.
func (l Layout) appendSent(parts []extent.Span, from, to int64) []extent.Span {
	for from < to {
		end := from + l.First
		if to-end < l.Shortest {
			end = to
		}
		parts, from = append(parts, extent.Span{From: from, To: end}), end
	}
	return parts
}

// appendEqual appends a range as n parts of about one size.
func appendEqual(parts []extent.Span, s extent.Span, n int64) []extent.Span {
	for ; n > 0; n-- {
		end := s.From + (s.To-s.From)/n
		parts, s.From = append(parts, extent.Span{From: s.From, To: end}), end
	}
	return parts
}
