package link

import (
	"fmt"
	"slices"
	"syscall"
	"time"

	"goosefs/ufs"
)

// idleAfter is how long a transfer keeps its place while its caller does not read. The caller may be waiting for another request.
const idleAfter = time.Second

func (l *Link) sweepEvery() time.Duration { return min(tick, l.options.Silence/4) }

func (l *Link) ensureSweepLocked() {
	if !l.sweeping {
		l.sweeping = true
		time.AfterFunc(l.sweepEvery(), l.sweep)
	}
}

// sweep does what time alone brings about. Silence is counted in sweeps, so a pause of this process is not blamed on the source.
func (l *Link) sweep() {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	l.windows[down].yielding, l.windows[down].silent = false, [Classes]int{}
	for t := range l.running {
		l.inspectLocked(now, t)
	}
	waiting := l.expireQueuedLocked(now)
	l.dispatchLocked(now)
	l.sweeping = false
	if len(l.running) > 0 || waiting || slices.ContainsFunc(l.declined[:], func(retry func()) bool { return retry != nil }) {
		l.ensureSweepLocked()
	}
}

// inspectLocked ends a transfer that has stalled, and takes the place from one that is idle.
func (l *Link) inspectLocked(now time.Time, t *Transfer) {
	switch t.state {
	case idle:
		if t.idle += l.sweepEvery(); t.idle > idleAfter {
			l.vacateLocked(t)
		}
	case listening:
		isolated := len(l.running) <= minRequests || now.Sub(l.served) < t.silence-2*tick || l.health.down(now)
		if limit := l.gaps[t.kind].limit(t.kind, t.stalls, isolated, t.longest); t.silence >= limit {
			t.stallLocked(&ufs.Reason{Errno: syscall.ETIMEDOUT, Text: fmt.Sprintf("the source fell silent: no data for %v", limit.Round(time.Millisecond)), Temporary: true})
			return
		}
		if t.direction == down && l.gaps[t.kind].unusual(t.silence) {
			l.windows[down].silent[t.class]++
		} else if t.kind == Read && t.class == smallDemand && t.accepted && l.windows[down].late(t.size, now.Sub(t.began)) {
			l.windows[down].yielding = true
		}
		t.silence += l.sweepEvery()
	}
}

// expireQueuedLocked fails the queued transfers whose deadline an outage has passed, and reports whether any are left. A first attempt
// needs a failure after its arrival, so none fails for an outage that is over.
func (l *Link) expireQueuedLocked(now time.Time) (waiting bool) {
	outage := l.health.outage(now)
	for d := range directions {
		for class, q := range l.queues[d] {
			l.queues[d][class] = slices.DeleteFunc(q, func(t *Transfer) bool {
				expired := t.patient && outage >= t.who.Deadline && (t.repeated || l.health.last.After(t.queued))
				if waiting = waiting || !expired; expired {
					t.turn <- l.health.refusal()
				}
				return expired
			})
		}
	}
	return waiting
}
