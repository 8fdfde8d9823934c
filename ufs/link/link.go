// Package link owns the requests of a process to one source: when each may start, when it has stalled, and whether it is repeated.
//
// The decisions are pure, and take the time as an argument:
//
//   - window.go: how much work may be in flight, from the throughput and delay that capacity.go measures
//   - throttle.go: how many requests a source that refuses some will take
//   - stall.go: how long a request may be silent
//   - policy.go: whether and when a failed request is repeated
//   - health.go: whether the source is down
//   - addresses.go: which of its addresses to avoid
//
// A call ([Link.Do], [Link.Resume]) makes attempts, and each request of an attempt is a [Transfer] with a place in a window. Sources that
// speak HTTP get their transfers from a [Transport]. The caller's [Priority] and [Patience] travel in the context.
package link

import (
	"cmp"
	"sync"
	"time"

	"goosefs/ufs"

	"golang.org/x/time/rate"
)

// MaxRequests is the most requests that a window holds, which bounds the descriptors of a link. A caller with many independent requests
// needs no more goroutines than this to fill it.
const MaxRequests = 512

// Limits are what the user allows one process to ask of one source. 0 is no limit.
type Limits struct {
	Requests    float64 // that begin in a second
	Connections int     // at a time
	Bandwidth   int64   // bytes a second, each way
}

// Options are the settings of a link.
type Options struct {
	Limits
	Silence time.Duration // the longest that a request may be silent; default 20 s
	Retry   ufs.Retry     // the pauses of all calls, and the attempts of those without a [Patience]
}

// Link is the way to one source.
//
// A transfer is in a queue, or holds a place in the window of its direction, or neither. While any is queued or holds a place, a
// sweep runs every tick. The lock is never held during I/O or a callback, so callers may hold their own.
type Link struct {
	options   Options
	bandwidth [directions]*rate.Limiter // nil: no limit
	meter     *Meter

	mu       sync.Mutex
	windows  [directions]window
	queues   [directions][Classes][]*Transfer
	running  map[*Transfer]struct{}
	declined [Classes]func() // to call when a reservation that was declined would succeed
	gaps     [kinds]gaps
	health   health
	served   time.Time // the last sign of life
	next     time.Time // no request starts earlier, by the limit on their rate or by Retry-After
	paused   time.Time // until when a call waits as the source has asked
	wakeAt   time.Time // when a timer will dispatch
	sweeping bool
}

// New returns a link that knows nothing of its source yet.
func New(o Options) *Link {
	o.Silence = cmp.Or(max(o.Silence, 0), defaultSilence)
	l := &Link{options: o, meter: &Meter{}, running: make(map[*Transfer]struct{})}
	for d := range directions {
		if l.windows[d].capacity.limit = float64(o.Bandwidth); o.Bandwidth > 0 {
			l.bandwidth[d] = rate.NewLimiter(rate.Limit(o.Bandwidth), int(max(1, o.Bandwidth/10)))
		}
	}
	return l
}

// Of returns the link of a source, and whether the source sends its requests over it by itself. If not, the link is made from o, and the caller
// wraps each request in [Link.Request] or [Link.Open].
func Of(u ufs.UFS, o Options) (l *Link, builtIn bool) {
	if linked, ok := u.(interface{ Link() *Link }); ok && linked.Link() != nil {
		return linked.Link(), true
	}
	return New(o), false
}

// Status is what a link knows of its source.
type Status struct {
	Paused bool          // a call waits as long as the source has asked
	Err    error         // of the last attempt, if that was recent and its failure may pass
	Outage time.Duration // for how long all attempts have failed so
}

// Status returns the present state.
func (l *Link) Status() Status {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	s := Status{Paused: now.Before(l.paused), Outage: l.health.outage(now)}
	if l.health.failing(now) {
		s.Err = l.health.err
	}
	return s
}
