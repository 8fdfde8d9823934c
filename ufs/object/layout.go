package object

import "goosefs/ufs/uploads"

const (
	leastPart  = uploads.MinPart  // bytes of each part but the last that every store takes
	mostPart   = uploads.MaxPart  // and of any part
	mostParts  = uploads.MaxParts // of one upload
	copiedPart = 64 << 20         // bytes of a copied part. If its copy fails it is read, and held in memory
	streamPart = 64 << 20         // bytes of a part, at least, if neither the file's length is known nor parts may grow
)

// partPlan says how the bytes of an upload are cut into at most mostParts parts.
//
// If the file's length is known, all written parts have one size, which every store takes. If not, they double with each thousand,
// unless the store wants equal parts. Copied parts, and the written ones between them, have any size that the layout allows.
type partPlan struct {
	Part   int64 `json:"part,omitempty"`   // bytes of the first written parts
	Length int64 `json:"length,omitempty"` // of the file; 0: not known
	Equal  bool  `json:"equal,omitempty"`  // all parts but the last must have one size
}

// planParts plans an upload for a mount with parts of a size. A length that is not positive is not known.
func planParts(size, length int64, equal bool) partPlan {
	p := partPlan{Part: size, Length: max(length, 0), Equal: equal}
	if p.Length == 0 && equal {
		p.Part = max(size, streamPart)
	}
	p.Part = max(p.Part, p.needed())
	return p
}

// needed is the size of parts of which mostParts hold the file, in whole MiB; 0 if its length is not known.
func (p partPlan) needed() int64 {
	const unit = 1 << 20
	return (p.Length + mostParts*unit - 1) / (mostParts * unit) * unit
}

// writtenParts returns the layout of the written parts.
func (p partPlan) writtenParts() uploads.Layout {
	return uploads.Layout{First: p.Part, Grows: p.Length == 0 && !p.Equal}
}

// written is the size of a written part that comes after count others.
func (p partPlan) written(count int) int64 { return p.writtenParts().Size(count) }

// layout has the bounds of the part that comes after count others. mostCopy is what the store copies at once.
func (p partPlan) layout(count int, mostCopy int64) layout {
	switch {
	case p.Equal:
		return layout{shortest: p.Part, longest: min(p.Part, mostCopy)}
	case p.Length == 0:
		return layoutOf(p.Part, count, mostCopy)
	}
	shortest := max(min(p.Part, leastPart), p.needed())
	return layout{shortest: shortest, longest: min(max(p.Part, 2*shortest, copiedPart), mostCopy, mostPart)}
}

// layout has the bounds of the next part of an upload.
type layout struct {
	shortest int64 // of any part that is not the last
	longest  int64 // of a copied part
}

// layoutOf is the layout after count parts, of an upload of unknown length whose first parts have size bytes. The bounds grow as written parts do,
// so that 10,000 parts are enough. mostCopy is what the store copies at once.
func layoutOf(size int64, count int, mostCopy int64) layout {
	growth := count / 1000
	shortest := min(size, leastPart) << growth
	return layout{shortest: shortest, longest: min(max(size<<growth, 2*shortest, copiedPart), mostCopy, mostPart)}
}

// cut says what to do with the start of a range of n bytes, when a part with filled bytes is begun: read topUp bytes into that part, send
// it, and copy the next copied bytes as one part. If copied is 0, no part can be copied.
func (l layout) cut(filled, n int64) (topUp, copied int64) {
	if filled > 0 {
		topUp = max(0, l.shortest-filled)
	}
	switch rest := n - topUp; {
	case rest < l.shortest || l.longest < l.shortest:
		return 0, 0
	case rest <= l.longest:
		return topUp, rest
	default: // what remains should be enough for a part, too
		return topUp, max(l.shortest, min(l.longest, rest-l.shortest))
	}
}
