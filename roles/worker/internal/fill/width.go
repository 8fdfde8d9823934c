package fill

import (
	"cmp"
	"time"
)

const (
	initialWidth = 128
	minWidth     = 16                     // unless the source throttles
	minRound     = 200 * time.Millisecond // a shorter one measures noise
	requestBytes = 64 << 10               // what an answered request counts, so that tiny objects have a throughput
)

// width finds how many flights below Demand a link should run at once, by hill climbing. A round lasts until as many flights have ended
// as may run, and counts only if the width was the limit throughout. The width grows while that raises the throughput, and shrinks while
// that does not lower it: surplus requests only take bandwidth from demand. Throttling halves it.
type width struct {
	flights int     // 0: initialWidth
	shrank  bool    // after the last round
	rate    float64 // of the last round; 0: unknown
	began   sample  // this round
	ended   int     // flights in this round
	halved  time.Time
}

// sample is the counters of a link when a flight ends.
type sample struct {
	at                 time.Time
	received, refusals int64
}

func (w *width) limit() int { return cmp.Or(w.flights, initialWidth) }

// observe notes the end of a flight. full reports whether others were waiting for the width.
func (w *width) observe(now sample, full bool, ceiling int) {
	w.ended++
	switch elapsed := now.at.Sub(w.began.at); {
	case w.began.at.IsZero():
	case now.refusals > w.began.refusals:
		if now.at.Sub(w.halved) >= time.Second { // one burst is refused request by request
			w.flights, w.shrank, w.rate, w.halved = max(1, w.limit()/2), false, 0, now.at
		}
	case !full:
		w.shrank, w.rate = false, 0 // the next load may be of another kind
	case w.ended < w.limit() || elapsed < minRound:
		return
	default:
		rate := float64(now.received-w.began.received+int64(w.ended)*requestBytes) / elapsed.Seconds()
		grow := !w.shrank && rate > 1.1*w.rate || w.shrank && rate < 0.9*w.rate || w.limit() <= minWidth
		if w.shrank, w.rate = !grow, rate; grow {
			w.flights = min(2*w.limit(), max(ceiling, 1))
		} else {
			w.flights = max(w.limit()*3/4, minWidth)
		}
	}
	w.began, w.ended = now, 0
}
