package uploads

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
