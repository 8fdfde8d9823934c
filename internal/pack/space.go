package pack

// Space decides where in a pack records go. Free space is a hole and costs no disk, so it is never merged or compacted: a record
// takes the place of an earlier one of its size. The zero value is an empty pack.
type Space struct {
	used int64             // bytes after the header's page that were ever taken
	free map[int64][]int64 // offsets by size
	gaps []Extent          // between the records that were found; sizes without a free place are cut from the last
}

// Extent is a run of pages, in bytes.
type Extent struct{ At, Size int64 }

// End is where the space ends that was ever taken.
func (s *Space) End() int64 { return Page + s.used }

// Found notes a record that is in the pack already, and returns the gap before it. Records must be given in order.
func (s *Space) Found(e Extent) (gap Extent) {
	gap = Extent{s.End(), e.At - s.End()}
	if gap.Size > 0 {
		s.gaps = append(s.gaps, gap)
	}
	s.used = e.At + e.Size - Page
	return gap
}

// Take finds the place for a record of a [Size].
func (s *Space) Take(size int64) Extent {
	if free := s.free[size]; len(free) > 0 {
		s.free[size] = free[:len(free)-1]
		return Extent{free[len(free)-1], size}
	}
	for len(s.gaps) > 0 {
		gap := &s.gaps[len(s.gaps)-1]
		if gap.Size >= size {
			gap.At, gap.Size = gap.At+size, gap.Size-size
			return Extent{gap.At - size, size}
		}
		s.Free(*gap)
		s.gaps = s.gaps[:len(s.gaps)-1]
	}
	s.used += size
	return Extent{s.End() - size, size}
}

// Free gives a place back.
func (s *Space) Free(e Extent) {
	if e.Size == 0 {
		return
	}
	if s.free == nil {
		s.free = map[int64][]int64{}
	}
	s.free[e.Size] = append(s.free[e.Size], e.At)
}
