// Package link owns the requests of a process to one source: when each may start, when it has stalled, and whether it is repeated.
//
// The decisions are pure, and take the time as an argument:
//
//   - window.go: how much work may be in flight, from the throughput and delay that it measures, and
//     how many requests a source that refuses some will take
//   - transfer.go: how long a request may be silent
//   - call.go: whether and when a failed request is repeated
//   - health.go: whether the source is down
//   - dialer.go: which of its addresses to avoid
//
// A call ([Link.Do], [Link.Resume]) makes attempts, and each request of an attempt is a [Transfer] with a place in a window. Sources that
// speak HTTP get their transfers from a [Transport]. The caller's [Priority] and [Patience] travel in the context.
package link

import (
	"cmp"
	"context"
	"math"
	"sync"
	"time"

	"goosefs/ufs"

	"golang.org/x/sync/errgroup"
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

// Group returns a group for many independent calls, and their context. They yield to all other requests. The group runs as many
// goroutines as the link can keep busy, and the window decides how many of those have a request in flight.
func (l *Link) Group(ctx context.Context) (*errgroup.Group, context.Context) {
	n := min(MaxRequests, positiveOr(l.options.Connections, MaxRequests), positiveOr(int(math.Ceil(min(l.options.Requests, MaxRequests))), MaxRequests))
	group, ctx := errgroup.WithContext(WithPriority(ctx, Bulk))
	group.SetLimit(n)
	return group, ctx
}

// Priority says who waits for a request.
type Priority int

// The priorities, highest first.
const (
	Demand    Priority = iota // a program waits
	Readahead                 // a sequential reader is about to
	Prefetch                  // a program is expected to want the answer at some time
	Bulk                      // a job has many such requests
)

// Class is the rank of a request in the queues. It follows the priority, but small requests of demand go before large ones.
type Class int

const (
	smallDemand Class = iota
	largeDemand
	readahead
	prefetch
	bulk

	// Classes is the number of classes.
	Classes
)

// smallRequest is the largest read that a kernel passes on in one piece.
const smallRequest = 1 << 20

// ClassOf returns the class of a request for size bytes.
func ClassOf(p Priority, size int64) Class {
	if p == Demand && size <= smallRequest {
		return smallDemand
	}
	return Class(p + 1)
}

func (c Class) demand() bool { return c <= largeDemand }

// Kind says what a request does, and so which window it takes and when it counts as stalled.
type Kind int

// The kinds of requests.
const (
	Read     Kind = iota // gets bytes that another request can continue
	Lookup               // gets metadata, which the source may have to search for
	Page                 // is a lookup in a listing, on which the source may work for long
	Stream               // gets something that is costly to ask for again, or has no other way to take
	Change               // may take effect even after it was given up
	Assemble             // is a change for which the source copies many bytes before it answers
	kinds
)

type direction int

const (
	down direction = iota
	up
	directions
)

func (k Kind) direction() direction {
	if k >= Change {
		return up
	}
	return down
}

// caller is what a context says of the requests that are made with it.
type caller struct {
	Patience
	priority Priority
	ticket   *Ticket // its priority goes before
	call     *call   // whose attempt this is
}

type callerKey struct{}

func callerOf(ctx context.Context) caller {
	c, _ := ctx.Value(callerKey{}).(caller)
	return c
}

func (c caller) into(ctx context.Context) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// WithPatience returns a context whose calls wait as p says.
func WithPatience(ctx context.Context, p Patience) context.Context {
	c := callerOf(ctx)
	c.Patience, c.call = p, nil
	return c.into(ctx)
}

// PatienceOf returns what [WithPatience] has set.
func PatienceOf(ctx context.Context) Patience { return callerOf(ctx).Patience }

// WithPriority returns a context whose requests have a priority. The default is [Demand].
func WithPriority(ctx context.Context, p Priority) context.Context {
	c := callerOf(ctx)
	c.priority = p
	return c.into(ctx)
}

// WithDefaultTimeout is [WithPagedTimeout], unless the caller's [Patience] has a deadline, or its requests wait behind all others.
func WithDefaultTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	if c := callerOf(ctx); c.Deadline > 0 || c.priority == Bulk {
		return context.WithCancel(ctx)
	}
	return WithPagedTimeout(ctx, d)
}

// PriorityOf returns what [WithPriority] has set.
func PriorityOf(ctx context.Context) Priority { return callerOf(ctx).priority }
