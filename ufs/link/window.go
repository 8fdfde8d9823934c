package link

import "time"

const (
	queueSeconds = 0.7      // of work that waits for the line, beyond what keeps it busy
	minRequests  = 2        // so that the line is not idle between two
	minShort     = 16       // the same for requests that are too short for their speed to be measured
	overhead     = 2 << 10  // bytes of a request and its answer beside their bodies
	maxCharge    = 64 << 20 // bytes; a longer request takes no more of the line
	lateAfter    = 0.3      // seconds that other requests may add to a small one before they yield to it
)

// window decides how many requests are in flight in one direction.
//
// It holds what the line carries in queueSeconds plus twice the time of a lone request: about a second. While requests are about as fast as a lone one, the
// line has room, and each round trip multiplies the measured rate and so the window. When the line is full, more requests only make
// each slower, and the window stays.
//
// Demand counts only the requests of its class and above, so it never waits for speculation. The other classes count all.
type window struct {
	capacity  capacity
	throttle  throttle
	loads     [Classes]load
	delivered int64        // bytes that the source has acknowledged
	yielding  bool         // a small request of demand is late
	silent    [Classes]int // requests that have probably stalled, and so are no load on the source
}

// load is the requests of a class that are in flight.
type load struct {
	requests int
	bytes    int64
}

func charge(size int64) int64 { return min(size, maxCharge) + overhead }

func (w *window) add(c Class, size int64, n int) {
	w.loads[c].requests += n
	w.loads[c].bytes += int64(n) * charge(size)
}

// competing returns the loads that count against a new request of a class.
func (w *window) competing(c Class) []load {
	if c.demand() {
		return w.loads[:c+1]
	}
	return w.loads[:]
}

func requests(loads []load) (n int) {
	for _, l := range loads {
		n += l.requests
	}
	return n
}

func (w *window) requests() int { return requests(w.loads[:]) }

// unthrottled reports whether the source will take another request of a class.
func (w *window) unthrottled(now time.Time, c Class) bool {
	all, active := 0, 0
	for class, l := range w.competing(c) {
		all, active = all+l.requests, active+max(0, l.requests-w.silent[class])
	}
	return all < MaxRequests && (active == 0 || float64(active+1) <= w.throttle.limitAt(now))
}

// hasRoom reports whether the line can take another request of a class. Each class may have one, so that none starves.
func (w *window) hasRoom(c Class) bool {
	own := w.loads[c]
	if own.requests == 0 || w.requests() < minRequests || w.requests() < minShort && own.bytes/int64(own.requests) < 2*warmUp {
		return true
	}
	needed := 0.0 // bytes a second
	for _, l := range w.competing(c) {
		if bytes := float64(l.bytes); l.requests > 0 {
			needed += bytes / (queueSeconds + 2*w.capacity.alone(bytes/float64(l.requests)))
		}
	}
	return needed < w.capacity.rate() && (c == smallDemand || !w.yielding)
}

// late reports whether a request is held up by others. TCP shares a line among connections, whatever their priority.
func (w *window) late(size int64, age time.Duration) bool {
	return age.Seconds() > lateAfter+2*w.capacity.alone(float64(size))
}

// withinConnections reports whether a limit on connections allows another request of a class. Speculation gets half of them.
func withinConnections(limit int, c Class, windows *[directions]window) bool {
	speculative := requests(windows[down].loads[readahead:bulk])
	return limit <= 0 || windows[down].requests()+windows[up].requests() < limit && (c.demand() || c == bulk || speculative < max(1, limit/2))
}
