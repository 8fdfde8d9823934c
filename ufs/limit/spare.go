package limit

import (
	"math"
	"time"
)

// spareDelay is how long a request may have to wait, under a limit, for those that nobody waits for.
const spareDelay = 50 * time.Millisecond

// Spare is how many requests for size bytes each may be under way to the source of a mount though nobody waits for them. They get
// half of the connections, and nothing while other requests wait for their turn. Without limits it is math.MaxInt.
func (m *Meters) Spare(mount, size int64) int {
	m.mu.Lock()
	meter := m.mu.byMount[mount]
	m.mu.Unlock()
	if meter == nil || meter.line.Load() == nil {
		return math.MaxInt
	}
	return meter.line.Load().spare(time.Now(), size)
}

func (l *Line) spare(now time.Time, size int64) int {
	n := min(l.Limiter.spare(now), l.in.spare(now, size))
	if l.base.MaxConnsPerHost > 0 {
		n = min(n, l.base.MaxConnsPerHost/2)
	}
	return n
}

func (l *Limiter) spare(now time.Time) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return spareAt(l.rateLocked(), l.mu.next.After(now))
}

func (b *bandwidth) spare(now time.Time, size int64) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return spareAt(float64(b.rate)/float64(max(size, 1)), b.mu.paid.After(now))
}

// spareAt is how many requests may be under way at a rate of so many a second; 0 is no limit.
func spareAt(rate float64, queued bool) int {
	switch {
	case queued:
		return 0
	case rate <= 0:
		return math.MaxInt
	}
	return int(min(max(1, rate*spareDelay.Seconds()), math.MaxInt32))
}
