package limit

import (
	"math"
	"time"

	"goosefs/internal/link"
)

// spareDelay is how long a request may have to wait, under a limit, for those that nobody waits for.
const spareDelay = 50 * time.Millisecond

// Spare is how many requests for size bytes each may be under way to the source of a mount though nobody waits for them. They get
// half of the connections. Without limits it is math.MaxInt.
func (m *Meters) Spare(mount, size int64) int {
	m.mu.Lock()
	meter := m.mu.byMount[mount]
	m.mu.Unlock()
	if meter == nil {
		return math.MaxInt
	}
	limits := (*link.Meter)(meter).Limits()
	n := min(spareAt(limits.Requests), spareAt(float64(limits.Bandwidth)/float64(max(size, 1))))
	if limits.Connections > 0 {
		return min(n, limits.Connections/2)
	}
	return n
}

// spareAt is how many requests may be under way at a rate of so many a second; 0 is no limit.
func spareAt(rate float64) int {
	if rate <= 0 {
		return math.MaxInt
	}
	return int(min(max(1, rate*spareDelay.Seconds()), math.MaxInt32))
}
