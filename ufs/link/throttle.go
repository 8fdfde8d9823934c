package link

import (
	"math"
	"time"
)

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
