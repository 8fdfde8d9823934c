package pack

import "math/bits"

// Space decides where in a pack records go. It has a bit for each page, and takes the next place that fits after the last one, so
// files that arrive together lie together. It starts over only when enough was freed, which bounds both the search and the length
// of the pack. The zero value is an empty pack.
type Space struct {
	taken  []uint64 // bit i is the page after i others, the header's aside
	pages  int64    // up to the end
	cursor int64
	freed  int64 // pages, since the cursor started over
	fenced bool
}

// restartPart of the pages must have been freed before the cursor starts over.
const restartPart = 16

// Extent is a run of pages, in bytes.
type Extent struct{ At, Size int64 }

// End is where the extent ends.
func (e Extent) End() int64 { return e.At + e.Size }

func (e Extent) pages() (first, end int64) { return e.At/Page - 1, e.End()/Page - 1 }

func extentOf(first, end int64) Extent { return Extent{(first + 1) * Page, (end - first) * Page} }

// Fence has new records go behind the first size bytes of the pack, which may hold records that are not known yet.
func (s *Space) Fence(size int64) {
	s.pages = max(s.pages, (size+Page-1)/Page-1)
	s.cursor, s.fenced = s.pages, true
}

// Unfence says that all records are known.
func (s *Space) Unfence() { s.cursor, s.freed, s.fenced = 0, 0, false }

// Found notes a record that is in the pack already. It reports false, and does nothing, if that overlaps another.
func (s *Space) Found(e Extent) bool {
	first, end := e.pages()
	if first < 0 || s.next(first, end, true) < end {
		return false
	}
	s.mark(first, end, true)
	return true
}

// Gap returns the first free run between two offsets. It is empty if there is none.
func (s *Space) Gap(from, to int64) Extent {
	first, end := Extent{from, to - from}.pages()
	first = s.next(first, end, false)
	return extentOf(first, s.next(first, end, true))
}

// Take finds the place for a record of a [Size].
func (s *Space) Take(size int64) Extent {
	for n := size / Page; ; {
		first := s.next(s.cursor, s.pages, false)
		s.cursor = s.next(first, first+n, true)
		switch {
		case s.cursor < first+n:
		case s.cursor > s.pages && !s.fenced && s.freed > s.pages/restartPart:
			s.cursor, s.freed = 0, 0
		default:
			s.mark(first, s.cursor, true)
			return extentOf(first, s.cursor)
		}
	}
}

// Free gives a place back.
func (s *Space) Free(e Extent) {
	first, end := e.pages()
	s.mark(first, end, false)
	s.freed += end - first
}

// next is the first page in [from, end) that is taken, or free. It is end if there is none.
func (s *Space) next(from, end int64, taken bool) int64 {
	for ; from < end; from = from/64*64 + 64 {
		var word uint64
		if from/64 < int64(len(s.taken)) {
			word = s.taken[from/64]
		}
		if !taken {
			word = ^word
		}
		if word >>= from % 64; word != 0 {
			return min(end, from+int64(bits.TrailingZeros64(word)))
		}
	}
	return end
}

func (s *Space) mark(first, end int64, taken bool) {
	s.pages = max(s.pages, end)
	for int64(len(s.taken))*64 < end {
		s.taken = append(s.taken, 0)
	}
	for ; first < end; first = first/64*64 + 64 {
		mask := (uint64(1)<<min(end-first, 64) - 1) << (first % 64)
		if s.taken[first/64] &^= mask; taken {
			s.taken[first/64] |= mask
		}
	}
}
