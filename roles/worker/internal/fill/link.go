package fill

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"
)

// sparePoll is how often a link is asked again that has no request to spare.
const sparePoll = 10 * time.Millisecond

// Kind says where a link leads. Each kind has limits of its own, because flights of one wait for those of another: two workers that had
// given all to copies from each other could not fetch what the other one waits for.
type Kind int

// The kinds of links.
const (
	Source Kind = iota // an under file system
	Peer               // other workers; the bytes are stored as near copies
	Parts              // the files that a patched version or an image consists of
	kinds
)

// Link is the way to one source. It may take half of the scheduler's limits, so that a sick source delays only its own readers.
type Link struct {
	Kind Kind
	// Spare returns how many flights of a priority below Demand the source's explicit limits allow. It may be nil.
	Spare func(p Priority, size int64) int
	// Refusals returns how often the source has asked for fewer requests. It may be nil.
	Refusals func() int64
	// Paused counts the flights that wait because the source has asked them to.
	Paused atomic.Int32

	received atomic.Int64 // bytes
	streams  atomic.Bool  // its bytes are verified as they arrive, not only at the end of a range

	// The scheduler's lock guards the rest.
	queues  [priorities][]*Flight // by due
	running [priorities]int
	load    load
	width   width
}

// pool is the links of one kind.
type pool struct {
	load    load
	waiting []*Link // those with queued flights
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

// enqueueLocked queues a flight that begins a distance ahead of its reader. It is due when the link has brought that many more bytes, so
// one reader's long window does not delay the next range of another.
func (s *Scheduler) enqueueLocked(fl *Flight, p Priority, distance int64) {
	l := fl.origin.Link
	fl.priority, fl.due = p, l.received.Load()+max(0, distance)
	at, _ := slices.BinarySearchFunc(l.queues[p], fl.due+1, func(other *Flight, due int64) int { return cmp.Compare(other.due, due) })
	l.queues[p] = slices.Insert(l.queues[p], at, fl)
	if pool := &s.pools[l.Kind]; !slices.Contains(pool.waiting, l) {
		pool.waiting = append(pool.waiting, l)
	}
	s.dispatchLocked()
}

// remove takes a flight out of its queue, and reports whether it was there.
func (l *Link) remove(fl *Flight) bool {
	at := slices.Index(l.queues[fl.priority], fl)
	if at >= 0 {
		l.queues[fl.priority] = slices.Delete(l.queues[fl.priority], at, at+1)
	}
	return at >= 0
}

func (s *Scheduler) promoteLocked(fl *Flight, p Priority) {
	if p < fl.priority && !fl.started.Load() && fl.origin.Link.remove(fl) {
		s.enqueueLocked(fl, p, 0)
	}
}

// dequeueLocked fails a flight if it is still queued.
func (s *Scheduler) dequeueLocked(fl *Flight, err error) {
	if fl.origin.Link.remove(fl) {
		s.unlistLocked(fl)
		fl.fail(err)
		close(fl.done)
	}
}

// dispatchLocked starts the queued flights that the limits allow.
func (s *Scheduler) dispatchLocked() {
	for kind := range s.pools {
		pool := &s.pools[kind]
		for p := range priorities {
			for _, l := range pool.waiting {
				for len(l.queues[p]) > 0 && s.admitLocked(l.queues[p][0]) {
					l.queues[p] = l.queues[p][1:]
				}
			}
		}
		pool.waiting = slices.DeleteFunc(pool.waiting, func(l *Link) bool { return len(l.queues[Demand]) == 0 && !l.backedUp() })
	}
}

func (l *Link) backedUp() bool {
	return len(l.queues[Readahead])+len(l.queues[Prefetch])+len(l.queues[Load]) > 0
}

// admitLocked starts a flight if it may run. A quarter of all limits is kept for demand, and each priority may have one flight beyond the
// link's width, so that none starves.
func (s *Scheduler) admitLocked(fl *Flight) bool {
	l, p, memory, eighths := fl.origin.Link, fl.priority, fl.size(), 8
	if p != Demand {
		if l.running[p] > 0 && l.load.flights-l.running[Demand] >= l.width.limit() || len(l.queues[Demand]) > 0 {
			return false
		}
		if l.Spare != nil && l.running[p] >= l.Spare(p, fl.size()) {
			s.pollLocked()
			return false
		}
		if eighths = 6; l.streams.Load() {
			memory = min(memory, (unstoredPieces+1)*fl.piece)
		}
	}
	if !l.load.admits(memory, s.options, eighths/2) || !s.pools[l.Kind].load.admits(memory, s.options, eighths) {
		return false
	}
	fl.memory = memory
	fl.started.Store(true)
	s.countLocked(fl, +1)
	ctx := s.ctx
	s.running.Go(func() { s.run(ctx, fl) })
	return true
}

func (s *Scheduler) pollLocked() {
	if s.polling {
		return
	}
	s.polling = true
	time.AfterFunc(sparePoll, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.polling = false
		s.dispatchLocked()
	})
}

func (s *Scheduler) countLocked(fl *Flight, change int) {
	l := fl.origin.Link
	l.running[fl.priority] += change
	for _, load := range []*load{&l.load, &s.pools[l.Kind].load} {
		load.flights += change
		load.memory += int64(change) * fl.memory
	}
}

// finishLocked gives the place of a flight to the next ones.
func (s *Scheduler) finishLocked(fl *Flight, succeeded bool) {
	l := fl.origin.Link
	full := l.backedUp() && l.load.flights-l.running[Demand] >= l.width.limit()
	now := sample{at: time.Now(), received: l.received.Load()}
	if l.Refusals != nil {
		now.refusals = l.Refusals()
	}
	l.width.observe(now, full && succeeded, s.options.Requests*3/8)
	s.countLocked(fl, -1)
	s.dispatchLocked()
}
