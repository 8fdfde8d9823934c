package limit

import "time"

// Progress finds a transfer that goes on, but so slowly that a new one is worth a try:
// a proxy that is ill, or a connection whose window is lost, can bring one byte a second
// for days.
//
// Deprecated: the sources of this module repeat such a transfer by themselves.
type Progress struct {
	Window time.Duration // over which progress is measured

	waited time.Duration
	bytes  int
}

// leastBytes is what a transfer has to bring in each second of a window.
const leastBytes = 1 << 10

// Stuck notes that n bytes came after a wait, and reports whether the last window
// brought too few. Time that the reader spends elsewhere does not count.
func (p *Progress) Stuck(n int, wait time.Duration) bool {
	p.bytes += n
	p.waited += wait
	if p.waited < p.Window {
		return false
	}
	stuck := float64(p.bytes) < leastBytes*p.waited.Seconds()
	p.waited, p.bytes = 0, 0
	return stuck
}
