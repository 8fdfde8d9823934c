package fill

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"

	"goosefs/ufs/link"
)

// peerFlights is how many flights of a priority below Demand copy from other workers at a time: gRPC buffers each stream.
const peerFlights = 32

// Kind says where a route leads. Each kind has limits of its own, because flights of one wait for those of another: two workers that had
// given all to copies from each other could not fetch what the other one waits for.
type Kind int

// The kinds of routes.
const (
	Source Kind = iota // an under file system
	Peer               // other workers; the bytes are stored as near copies
	Parts              // the files that a patched version or an image consists of
	kinds
)

// Route is the way to one source. It may take half of the scheduler's limits, so that a sick source delays only its own readers.
type Route struct {
	Kind Kind
	Link *link.Link // whose window admits the flights; nil unless they go to a source

	received atomic.Int64 // bytes
	fetched  atomic.Int64 // flights
	streams  atomic.Bool  // its bytes are verified as they arrive, not only at the end of a range

	// The scheduler's lock guards the rest.
	queues  [link.Classes][]*Flight // by due
	running [link.Classes]int
	load    load
}

// pool is the routes of one kind.
type pool struct {
	load    load
	waiting []*Route // those with queued flights
}

// load is what running flights take.
type load struct {
	flights int
	memory  int64
}

// admits reports whether one more flight fits into some eighths of the limits. A lone flight always does.
func (l load) admits(memory int64, o Options, eighths int) bool {
	return l.flights == 0 || l.flights < o.Requests*eighths/8 && l.memory+memory <= o.Memory*int64(eighths)/8
}

// enqueueLocked queues a flight that begins a distance ahead of its reader. It is due when the route has brought that many more bytes, so
// one reader's long window does not delay the next range of another.
func (s *Scheduler) enqueueLocked(fl *Flight, p Priority, distance int64) {
	r := fl.origin.Route
	fl.priority, fl.due = p, r.received.Load()+max(0, distance)
	q := &r.queues[fl.class()]
	at, _ := slices.BinarySearchFunc(*q, fl.due+1, func(other *Flight, due int64) int { return cmp.Compare(other.due, due) })
	*q = slices.Insert(*q, at, fl)
	if pool := &s.pools[r.Kind]; !slices.Contains(pool.waiting, r) {
		pool.waiting = append(pool.waiting, r)
	}
	s.dispatchLocked()
}

// remove takes a flight out of its queue, and reports whether it was there.
func (r *Route) remove(fl *Flight) bool {
	q := &r.queues[fl.class()]
	at := slices.Index(*q, fl)
	if at >= 0 {
		*q = slices.Delete(*q, at, at+1)
	}
	return at >= 0
}

// queued reports whether a flight of a class before end waits.
func (r *Route) queued(end link.Class) bool {
	return slices.ContainsFunc(r.queues[:end], func(q []*Flight) bool { return len(q) > 0 })
}

// progress rises with each chunk and each whole flight.
func (r *Route) progress() int64 { return r.received.Load()/chunk + r.fetched.Load() }

// paused reports whether flights wait as long as the source has asked.
func (r *Route) paused() bool { return r.Link != nil && r.Link.Status().Paused }

func (s *Scheduler) promoteLocked(fl *Flight, p Priority) {
	switch {
	case p >= fl.priority:
	case fl.ticket != nil:
		fl.ticket.Promote(p)
	case !fl.started.Load() && fl.origin.Route.remove(fl):
		s.enqueueLocked(fl, p, 0)
	}
}

// dequeueLocked fails a flight if it is still queued.
func (s *Scheduler) dequeueLocked(fl *Flight, err error) {
	if fl.origin.Route.remove(fl) {
		s.unlistLocked(fl)
		fl.fail(err)
		close(fl.done)
	}
}

func (s *Scheduler) dispatch() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dispatchLocked()
}

// dispatchLocked starts the queued flights that the limits allow.
func (s *Scheduler) dispatchLocked() {
	for kind := range s.pools {
		pool := &s.pools[kind]
		for class := range link.Classes {
			for _, r := range pool.waiting {
				for len(r.queues[class]) > 0 && s.admitLocked(r.queues[class][0]) {
					r.queues[class] = r.queues[class][1:]
				}
			}
		}
		pool.waiting = slices.DeleteFunc(pool.waiting, func(r *Route) bool { return !r.queued(link.Classes) })
	}
}

// admitLocked starts a flight if it may run. A quarter of all limits is kept for demand.
func (s *Scheduler) admitLocked(fl *Flight) bool {
	r, memory, eighths := fl.origin.Route, fl.size(), 8
	if fl.priority != Demand {
		if r.queued(link.ClassOf(Readahead, 0)) || r.Kind == Peer && r.running[fl.class()] >= peerFlights {
			return false
		}
		if eighths = 6; r.streams.Load() {
			memory = min(memory, (unstoredPieces+1)*fl.piece)
		}
	}
	if !r.load.admits(memory, s.options, eighths/2) || !s.pools[r.Kind].load.admits(memory, s.options, eighths) {
		return false
	}
	ctx, fetching := s.ctx, s.ctx
	if r.Link != nil {
		if fl.ticket = r.Link.Reserve(fl.priority, fl.size(), s.dispatch); fl.ticket == nil {
			return false
		}
		fetching = fl.ticket.Context(ctx)
	}
	fetching, fl.cancel = context.WithCancelCause(fetching)
	fl.memory = memory
	fl.started.Store(true)
	s.countLocked(fl, +1)
	s.running.Go(func() { s.run(ctx, fetching, fl) })
	return true
}

func (s *Scheduler) countLocked(fl *Flight, change int) {
	r := fl.origin.Route
	r.running[fl.class()] += change
	for _, load := range []*load{&r.load, &s.pools[r.Kind].load} {
		load.flights += change
		load.memory += int64(change) * fl.memory
	}
}

// finishLocked gives the place of a flight to the next ones.
func (s *Scheduler) finishLocked(fl *Flight) {
	if fl.cancel(nil); fl.ticket != nil {
		fl.ticket.Release()
	}
	s.countLocked(fl, -1)
	s.dispatchLocked()
}

// abandon ends a flight unless somebody wants it.
func (s *Scheduler) abandon(fl *Flight) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case fl.Wanted():
	case fl.started.Load():
		fl.cancel(ErrAbandoned)
	default:
		s.dequeueLocked(fl, ErrAbandoned)
		s.dispatchLocked()
	}
}
