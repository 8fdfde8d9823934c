package prefetch

const (
	walkAfter = 3  // subdirectories that are listed in a row before others are listed ahead
	walkMost  = 16 // that are listed ahead
)

// Walk decides which subdirectories of one directory are listed before a program asks for them. A program that walks a tree
// lists one after the other, and waits for the source each time. The zero value has seen nothing.
type Walk struct {
	next  int // the place that goes on with the run
	run   int // listings in a row
	front int // the places before it are listed
}

// Listed notes that a program lists the subdirectory at a place among count. Those at first ≤ i < end are to be listed now. They
// are at most twice as many as the program has listed.
func (w *Walk) Listed(at, count int) (first, end int) {
	switch at {
	case w.next - 1: // the same again
		return 0, 0
	case w.next:
		w.run++
	default:
		w.run, w.front = 1, 0
	}
	w.next = at + 1
	first, end = max(w.front, w.next), min(count, w.next+min(walkMost, w.run+walkAfter))
	if w.run < walkAfter || first >= end {
		return 0, 0
	}
	w.front = end
	return first, end
}
