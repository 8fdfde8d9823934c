package object

const (
	leastPart  = 5 << 20  // bytes of each part but the last that every store takes
	copiedPart = 64 << 20 // bytes of a copied part. If its copy fails it is read, and held in memory
)

// layout has the bounds of the next part of an upload.
type layout struct {
	shortest int64 // of any part that is not the last
	longest  int64 // of a copied part
}

// layoutOf is the layout after count parts, of an upload whose first written parts have size bytes. The bounds grow as written parts do,
// so that 10,000 parts are enough. mostCopy is what the store copies at once.
func layoutOf(size int64, count int, mostCopy int64) layout {
	growth := count / 1000
	shortest := min(size, leastPart) << growth
	return layout{shortest: shortest, longest: min(max(size<<growth, 2*shortest, copiedPart), mostCopy)}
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
