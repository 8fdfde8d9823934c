package link

import (
	"math"
	"slices"
	"time"
)

const (
	queueSeconds = 0.7      // of work that waits for the line, beyond what keeps it busy
	minRequests  = 2        // so that the line is not idle between two
	minShort     = 16       // the same for requests that are too short for their speed to be measured
	firstUploads = 8        // before an answer has shown how fast the line is: that takes a whole request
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
func (w *window) hasRoom(d direction, c Class) bool {
	own := w.loads[c]
	if d == up && w.capacity.loneSpeed() == 0 && w.capacity.limit == 0 && w.requests() < firstUploads {
		return true
	}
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

const (
	tick        = 100 * time.Millisecond // of measurements and sweeps
	rateTicks   = 16                     // of which the best is the line's rate
	forgetAfter = time.Minute            // without traffic; the line may be another by then

	// Bytes a second.
	initialRate  = 2 << 20
	minRate      = 64 << 10
	crowdedSpeed = 1 << 20 // the least speed of a lone request that is concluded from requests that shared the line
)

// capacity estimates one direction of a line: its rate, and the delay and speed of a request that has it to itself.
//
// Load can only make a measurement worse, so each estimate is the best one measured. The rate is the best of the latest ticks in
// which the window was full: other ticks measure the callers, and can only raise it. A delay or speed that is too good by now shrinks
// the window to its minimum, where requests do not compete, and what is measured there replaces it.
type capacity struct {
	limit float64 // of the rate, by the user; 0: none

	rates [rateTicks]float64 // a ring
	at    int                // its latest entry
	best  float64            // its maximum; 0: nothing is known
	delay time.Duration      // until the first byte; 0: unknown
	speed float64            // bytes a second from then on; 0: unknown

	current sample
}

// sample is the measurements of one tick.
type sample struct {
	began     time.Time
	rate      float64
	shortfall float64 // of the tick before, which this one may make up for: TCP holds bytes back behind a lost packet
	full      bool    // a request had to wait for the window
	requests  int     // the most at once

	answers int
	delays  time.Duration
	bytes   int64 // of bodies that were under way
	waits   time.Duration
}

// rate returns the bytes a second that the line is known to carry.
func (c *capacity) rate() float64 {
	r := max(c.best, minRate)
	if c.best == 0 {
		r = initialRate
	}
	if r = max(r, c.current.rate-c.current.shortfall); c.limit > 0 {
		return min(r, c.limit)
	}
	return r
}

// alone returns the seconds that a request takes on an idle line.
func (c *capacity) alone(size float64) float64 {
	if speed := c.loneSpeed(); speed > 0 {
		return c.delay.Seconds() + size/speed
	}
	return c.delay.Seconds()
}

// loneSpeed returns the bytes a second of such a request, or 0 if that is unknown. The first measurement counts before its tick has ended.
func (c *capacity) loneSpeed() float64 {
	if s := c.current; c.speed == 0 && s.waits > 0 {
		return max(float64(s.bytes)/s.waits.Seconds(), crowdedSpeed)
	}
	return c.speed
}

// sampleAt returns the sample that takes a measurement, made while a number of requests ran.
func (c *capacity) sampleAt(now time.Time, requests int) *sample {
	if now.Sub(c.current.began) >= tick {
		last := c.current
		c.conclude(last)
		if c.current = (sample{began: now}); last.full {
			c.current.shortfall = min(c.best, max(0, c.best-last.rate+last.shortfall/2))
		}
	}
	c.current.requests = max(c.current.requests, requests)
	return &c.current
}

// expire forgets a line that has been idle for long.
func (c *capacity) expire(now time.Time) {
	if now.Sub(c.current.began) > forgetAfter {
		*c = capacity{limit: c.limit}
	}
}

func (c *capacity) conclude(s sample) {
	if c.best == 0 {
		c.rates[c.at] = initialRate
	}
	if s.full && s.rate > 0 {
		c.at = (c.at + 1) % rateTicks
		c.rates[c.at] = 0
	}
	c.rates[c.at] = max(c.rates[c.at], min(s.rate, c.best), s.rate-s.shortfall)
	c.best = slices.Max(c.rates[:])

	if s.answers > 0 {
		if delay := s.delays / time.Duration(s.answers); s.full && s.requests <= 2*minShort || c.delay == 0 || delay < c.delay {
			c.delay = delay
		}
	}
	if s.waits > 0 {
		switch speed := float64(s.bytes) / s.waits.Seconds(); {
		case s.full && s.requests <= minRequests+1: // one of demand may be beside them
			c.speed = speed
		case c.speed == 0:
			c.speed = max(speed, crowdedSpeed)
		default:
			c.speed = max(speed, c.speed)
		}
	}
}

const (
	fullStreak = 64              // accepted requests in a row, from which each one adds a whole step
	doubleIn   = 2 * time.Second // after the last refusal; the limit grows ever faster from then on
	maxRest    = time.Second     // between two requests
)

// throttle limits the requests in flight to a source that refuses some.
//
// Each refusal takes a step off the limit, and half of what was not in use. So it falls by about as many requests as were refused,
// and a stray refusal does no harm. Accepted requests and time restore it, both ever faster: it is gone seconds after the last refusal.
// Many processes on one store may each get less than one request. The window then rests between two.
type throttle struct {
	limit   float64   // as of the last refusal; 0: none
	marked  float64   // when the source began to fail
	refusal time.Time // the last
	streak  int
	burst   time.Time          // the first refusal of the latest burst
	used    float64            // requests of that burst that were not refused
	spared  time.Time          // until when only repeated demand starts
	took    time.Duration      // by a request, smoothed
	ended   [Classes]time.Time // the last request that counts against each class
}

// stepDown grows with the limit and stepUp does not, so processes that share a store tend to equal shares.
func stepDown(limit float64) float64 { return 0.3 * min(limit, math.Sqrt(limit)) }
func stepUp(limit float64) float64   { return 0.3 * min(limit, 1) }

func (t *throttle) limitAt(now time.Time) float64 {
	if t.limit == 0 {
		return MaxRequests
	}
	periods := now.Sub(t.refusal).Seconds() / doubleIn.Seconds()
	return min(MaxRequests, t.limit*math.Exp2(periods*periods))
}

// refused notes the refusal of one of the running requests, which began at a time. Those that were in flight together are one burst.
func (t *throttle) refused(now, began time.Time, running int) {
	limit := t.limitAt(now)
	if began.Before(t.burst) {
		t.used = max(t.used-1, min(t.used, 1))
	} else {
		t.burst, t.used = now, min(limit, float64(max(running, 1)))
	}
	least := min(1, max(t.took, time.Millisecond).Seconds()/maxRest.Seconds())
	t.limit = max(least, min(limit, t.used+max(0, limit-t.used)/2-stepDown(t.used)))
	t.refusal, t.streak = now, 0
}

func (t *throttle) accepted() {
	t.streak = min(t.streak+1, 4*fullStreak)
	if t.limit += stepUp(t.limit) * float64(t.streak) / fullStreak; t.limit >= MaxRequests {
		t.limit = 0
	}
}

// mark and rewind take the limit past an outage, which says nothing of the source's capacity.
func (t *throttle) mark(now time.Time)   { t.marked = t.limitAt(now) }
func (t *throttle) rewind(now time.Time) { t.limit, t.refusal = t.marked, now }

// spare keeps the source free for the next attempt of a call of demand that it has refused several times. One that it refuses even then
// has another problem.
func (t *throttle) spare(refusals int, next time.Time) {
	if 2 <= refusals && refusals <= 4 {
		t.spared = latest(t.spared, next.Add(time.Millisecond))
	}
}

// finished notes the end of a request.
func (t *throttle) finished(now time.Time, c Class, took time.Duration) {
	t.took += (took - t.took) / 8
	for other := min(c, readahead); other < Classes; other++ {
		t.ended[other] = now
	}
}

// restsUntil returns the time before which no request of a class starts. Programs wait less, above all if they have been refused already.
func (t *throttle) restsUntil(now time.Time, c Class, repeated bool) time.Time {
	rest := time.Duration(float64(max(t.took, time.Millisecond)) * (1/t.limitAt(now) - 1))
	if c.demand() {
		if rest = min(maxRest/16, rest); repeated {
			return t.ended[c].Add(rest)
		}
	}
	return latest(t.spared, t.ended[c].Add(min(maxRest, rest)))
}
