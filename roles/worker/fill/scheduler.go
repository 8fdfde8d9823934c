// Package fill schedules the fetches of bytes that a worker's cache lacks.
//
// A flight is the fetch of one range of a file, shared by all who want its bytes. A route is the way to one source, or to other workers;
// flights wait in its queues until there is memory for them, and room in the window of its link.
// Readers take bytes from a flight as they arrive, and the cache stores them meanwhile: a slow or
// full disk costs the cached copy, not the read.
package fill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/wire"
	"goosefs/ufs/link"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Errors that do not come from a source.
var (
	ErrStopping  = status.Error(codes.Unavailable, "the worker is stopping") // for clients the same as no answer
	ErrAbandoned = errors.New("no reader waits for the data")                // only seen by [Origin.Fetch]
	ErrNotStored = errors.New("the cache did not store the bytes")
	ErrCrowded   = errors.New("too many reads of it are waiting")
)

const (
	retainFor   = 5 * time.Second // how long the bytes or the error of a flight wait for its readers
	refusalMemo = time.Second     // how long nothing is speculated after the cache refused bytes
)

// Priority orders the flights of a route.
type Priority = link.Priority

// The priorities, highest first.
const (
	Demand    = link.Demand
	Readahead = link.Readahead
	Prefetch  = link.Prefetch
	Load      = link.Bulk // a user has asked for the bytes to be cached
)

// Options are the limits of a scheduler.
type Options struct {
	Range    int64         // bytes of one flight
	Requests int           // running flights
	Memory   int64         // bytes of their buffers
	Patience time.Duration // of a reader in a queue that does not move
}

// Origin says how a range is fetched.
type Origin struct {
	Route     *Route
	Fetch     func(context.Context, *Flight) error
	Rangeless bool // each request sends the object from its start
}

// File is a file as one call uses it.
type File struct {
	Info   blockcache.FileInfo
	Cached *blockcache.File
	Opened uint64 // [Scheduler.Clock] before the file's id was resolved
	Store  bool   // fetched bytes are offered to the cache
	Near   bool   // the call may wait for copies from other workers

	// Origin is asked about each missing range that no flight covers.
	Origin func(ctx context.Context, off int64) (Origin, error)

	expected []*Flight // that [Scheduler.Start] has joined for this call; guarded by the scheduler's lock
}

// Scheduler owns all flights of a worker. A flight stays listed until its bytes are cached, so no byte is fetched twice at a time.
//
// Locks, in order: mu, then a link's, Flight.mu or reservations.mu. None is held during I/O, and a hit takes only the last.
type Scheduler struct {
	cache   *blockcache.Cache
	options Options
	buffers wire.Buffers
	unread  reservations
	running sync.WaitGroup

	clock   atomic.Uint64 // counts calls of Forget and Restart
	backlog atomic.Int64  // bytes of fetched flights that wait for a disk
	refused atomic.Int64  // when the cache last refused bytes, in Unix nanoseconds

	mu       sync.Mutex
	ctx      context.Context // of all flights
	cancel   context.CancelFunc
	since    uint64              // the clock at the last restart
	flights  map[int64][]*Flight // by file id
	pools    [kinds]pool
	retained []*Flight // complete but not spent, oldest first
	held     int64     // their bytes
}

// New returns a scheduler whose flights end with ctx.
func New(ctx context.Context, cache *blockcache.Cache, o Options) *Scheduler {
	o.Range = roundUp(o.Range, chunk)
	s := &Scheduler{cache: cache, options: o, flights: make(map[int64][]*Flight)}
	s.ctx, s.cancel = context.WithCancel(ctx)
	return s
}

// Clock orders the opening of a file and the calls of [Scheduler.Forget] and [Scheduler.Restart].
func (s *Scheduler) Clock() uint64 { return s.clock.Load() }

// Flights returns how many flights are queued, running or retained.
func (s *Scheduler) Flights() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, flights := range s.flights {
		n += len(flights)
	}
	return n
}

// Refusing reports whether the cache has just refused bytes, so that fetching ahead would be in vain.
func (s *Scheduler) Refusing() bool { return time.Since(time.Unix(0, s.refused.Load())) < refusalMemo }

// Stop cancels all flights and waits for them. No new one starts.
func (s *Scheduler) Stop() {
	s.mu.Lock()
	s.cancel()
	for _, flights := range s.flights {
		for _, fl := range slices.Clone(flights) {
			s.dequeueLocked(fl, ErrStopping)
		}
	}
	s.trimLocked(0)
	s.mu.Unlock()
	s.running.Wait()
	s.unread.clear()
}

// Restart runs do while there is no flight. Files that were opened before fetch nothing afterwards: their ids may have another meaning.
func (s *Scheduler) Restart(ctx context.Context, do func() error) error {
	s.Stop()
	err := do()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.since = s.clock.Add(1)
	s.ctx, s.cancel = context.WithCancel(ctx)
	return err
}

// Forget stops caching the bytes of files that are being freed. Readers that wait for them still get them.
func (s *Scheduler) Forget(files []int64) {
	var flights []*Flight
	s.mu.Lock()
	now := s.clock.Add(1)
	for _, id := range files {
		for _, fl := range s.flights[id] {
			fl.freed, flights = cmp.Or(fl.freed, now), append(flights, fl)
		}
	}
	s.mu.Unlock()
	for _, fl := range flights {
		fl.forget()
	}
	for _, id := range files {
		s.Release(id)
	}
}

// want is a caller's need of the bytes in [off, end).
type want struct {
	off, end int64
	size     int64 // of a new flight, at most
	position int64 // of the reader: nearer ranges are fetched first
	priority Priority
	interest interest
	admit    func(blockcache.Range, Origin) bool // decides about each new flight, under the lock; nil: all are wanted
}

var errNotAdmitted = errors.New("the caller wants no further flight")

// join registers an interest in the flight that fetches the byte at w.off, and queues one if there is none. It returns nil if the byte is
// cached by now.
func (s *Scheduler) join(ctx context.Context, x *File, w want) (*Flight, error) {
	origin, err := x.Origin(ctx, w.off)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil || x.Opened < s.since {
		return nil, ErrStopping
	}
	off, end := rangeOf(w, x.Info, origin.Rangeless)
	for _, fl := range s.flights[x.Info.ID] {
		switch {
		case fl.near() && !x.Near: // the caller may be the worker that the flight waits for
		case fl.freed != 0 && fl.freed <= x.Opened: // it stores nothing
		case fl.off > off:
			end = min(end, fl.off)
		case w.off < fl.end && fl.enter(w):
			s.promoteLocked(fl, w.priority)
			return fl, nil
		}
	}
	gaps := x.Cached.Missing(off, end-off)
	if len(gaps) == 0 || gaps[0].Off != off {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for _, fl := range x.expected { // one that has failed is not listed, but is still the answer for this call
		switch err := fl.failureAt(w.off); {
		case err != nil && w.interest == reading:
			return nil, err
		case err != nil && w.interest == expecting:
			return nil, errNotAdmitted
		}
	}
	if w.admit != nil && !w.admit(gaps[0], origin) {
		return nil, errNotAdmitted
	}
	fl := newFlight(s, x, origin, gaps[0])
	fl.enter(w)
	s.flights[x.Info.ID] = append(s.flights[x.Info.ID], fl)
	s.enqueueLocked(fl, w.priority, off-w.position)
	return fl, nil
}

// joinAll joins the flights of all missing bytes of w, in order, as far as they are admitted.
func (s *Scheduler) joinAll(ctx context.Context, x *File, w want) (flights []*Flight, err error) {
	for _, gap := range x.Cached.Missing(w.off, w.end-w.off) {
		for w.off, w.end = gap.Off, gap.Off+gap.Len; w.off < w.end; {
			switch fl, err := s.join(ctx, x, w); {
			case err == errNotAdmitted:
				return flights, nil
			case err != nil:
				return flights, err
			case fl == nil:
				w.off += chunk
			default:
				flights, w.off = append(flights, fl), fl.end
			}
		}
	}
	return flights, nil
}

// run fetches and stores an admitted flight. The context of the fetch also ends when nobody wants it any more.
func (s *Scheduler) run(ctx, fetching context.Context, fl *Flight) {
	defer close(fl.done)
	awaitStored := fl.startStoring(ctx)
	err := fl.origin.Fetch(fetching, fl)
	if err == nil {
		fl.origin.Route.fetched.Add(1)
	} else if context.Cause(fetching) == ErrAbandoned {
		err = ErrAbandoned
	}
	s.mu.Lock()
	s.finishLocked(fl)
	if err != nil {
		s.unlistLocked(fl) // later readers start another
		fl.fail(err)
	}
	s.mu.Unlock()
	s.backlog.Add(fl.memory)
	awaitStored()
	s.backlog.Add(-fl.memory)

	s.mu.Lock()
	defer s.mu.Unlock()
	if fl.spent() || err != nil || ctx.Err() != nil {
		s.unlistLocked(fl)
		fl.discard()
		return
	}
	s.trimLocked(s.options.Memory/4 - fl.size())
	s.retained, s.held = append(s.retained, fl), s.held+fl.size()
	time.AfterFunc(retainFor, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.dropRetainedLocked(fl)
	})
}

// trimLocked drops the oldest retained flights until at most limit bytes are left.
func (s *Scheduler) trimLocked(limit int64) {
	for s.held > max(limit, 0) {
		s.dropRetainedLocked(s.retained[0])
	}
}

func (s *Scheduler) dropRetainedLocked(fl *Flight) {
	if i := slices.Index(s.retained, fl); i >= 0 {
		s.retained, s.held = slices.Delete(s.retained, i, i+1), s.held-fl.size()
		s.unlistLocked(fl)
		fl.discard()
	}
}

func (s *Scheduler) unlistLocked(fl *Flight) {
	id := fl.info.ID
	if s.flights[id] = slices.DeleteFunc(s.flights[id], func(other *Flight) bool { return other == fl }); len(s.flights[id]) == 0 {
		delete(s.flights, id)
	}
}

const (
	// Heartbeat is how often a reader that waits for a source is told that the worker is alive.
	Heartbeat = time.Second

	ensureRanges = 64 // that one call of Ensure has queued at a time
)

// Read copies at least one byte from off on into p, for a caller that is going to read all up to end. hits is how many of them were not
// fetched for this use of the file. While it waits it calls beat at each heartbeat, and ends if that fails.
func (s *Scheduler) Read(ctx context.Context, x *File, p []byte, off, end int64, beat func() error) (n int, hits int64, err error) {
	for {
		if n, err = x.Cached.ReadAt(p, off); n > 0 {
			return n, int64(n) - s.Consume(x.Info.ID, off, int64(n)), nil
		}
		if !errors.Is(err, blockcache.ErrMiss) {
			return 0, 0, err
		}
		fl, err := s.join(ctx, x, want{off: off, end: end, position: off, size: s.options.Range, interest: reading})
		if err != nil {
			return 0, 0, err
		}
		if fl == nil {
			continue
		}
		n, err = s.await(ctx, fl, p, off, beat)
		s.leave(fl, reading)
		if err != ErrAbandoned {
			s.Consume(x.Info.ID, off, int64(n))
			return n, 0, err
		}
	}
}

// await copies from a flight once it has the byte at off. A long queue is no failure as long as its route makes progress in each period
// of patience, or waits as its source has asked.
func (s *Scheduler) await(ctx context.Context, fl *Flight, p []byte, off int64, beat func() error) (int, error) {
	route, tick := fl.origin.Route, time.NewTicker(Heartbeat)
	defer tick.Stop()
	moved, progress := time.Now(), route.progress()
	for {
		n, changed, err := fl.copyAt(p, off)
		if changed == nil {
			return n, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return 0, ctx.Err()
		case now := <-tick.C:
			if fl.started.Load() || route.paused() || route.progress() > progress {
				moved, progress = now, route.progress()
			}
			if now.Sub(moved) >= s.options.Patience {
				return 0, fmt.Errorf("%w, this one waited %v", ErrCrowded, s.options.Patience)
			}
			if err := beat(); err != nil {
				return 0, err
			}
		}
	}
}

// Start queues the missing bytes of a range that the caller is about to read. It calls done when it has, also after an error.
// A fetch that fails just before the caller reads its bytes fails that read, and is not repeated.
func (s *Scheduler) Start(ctx context.Context, x *File, off, n int64) (done func(), err error) {
	flights, err := s.joinAll(ctx, x, want{off: off, end: off + n, position: off, size: s.options.Range, interest: expecting})
	s.mu.Lock()
	defer s.mu.Unlock()
	x.expected = append(x.expected, flights...)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		x.expected = slices.DeleteFunc(x.expected, func(fl *Flight) bool { return slices.Contains(flights, fl) })
		for _, fl := range flights {
			if fl.leave(expecting); fl.spent() {
				s.dropRetainedLocked(fl)
			}
		}
	}, err
}

// Ensure fetches the missing bytes of a range, and returns when the cache has stored them.
func (s *Scheduler) Ensure(ctx context.Context, x *File, off, n int64, p Priority) error {
	for end, step := off+n, ensureRanges*s.options.Range; off < end; {
		if err := s.Queue(ctx, x, off, min(step, end-off), p)(); err == nil {
			off += step
		} else if err != ErrAbandoned {
			return err
		}
	}
	return nil
}

// Queue queues the missing bytes of a range. The caller must call await, which returns when the cache has stored them.
func (s *Scheduler) Queue(ctx context.Context, x *File, off, n int64, p Priority) (await func() error) {
	flights, err := s.joinAll(ctx, x, want{off: off, end: off + n, position: off, size: s.options.Range, priority: p, interest: loading})
	return func() error {
		for _, fl := range flights {
			if err == nil {
				err = cmp.Or(ctx.Err(), fl.awaitDone(ctx))
			}
			s.leave(fl, loading)
		}
		if !x.Near { // somebody counts on this worker to have them
			x.Cached.Own(off, n)
		}
		return err
	}
}

// leave ends an interest. A flight that nobody wants any more leaves its queue.
func (s *Scheduler) leave(fl *Flight, i interest) {
	if fl.leave(i); !fl.started.Load() {
		s.abandon(fl)
	}
}

const (
	chunk = blockcache.ChunkSize

	minRange        = 2 << 20   // of readahead
	rangesPerWindow = 16        // so that even a short window arrives over many connections
	rangelessRange  = 128 << 20 // from a source that cannot start in the middle of an object
)

// sizeFor returns the size of the ranges in which a window of readahead is fetched.
func sizeFor(window, limit int64) int64 {
	return min(limit, 1<<(bits.Len64(uint64(max(minRange, window/rangesPerWindow)))-1))
}

// rangeOf decides which range a new flight fetches: whole chunks of one block, since the next block may be another worker's. If more
// than one flight is needed they end at multiples of their size, so that overlapping wants leave no slivers.
func rangeOf(w want, file blockcache.FileInfo, rangeless bool) (off, end int64) {
	off, end = w.off/chunk*chunk, roundUp(w.end, chunk)
	switch {
	case rangeless:
		end = off + rangelessRange
	case end-off > w.size:
		end = roundUp(off+1, w.size)
	}
	return off, min(end, roundUp(off+1, file.BlockSize), file.Length)
}

func roundUp(n, unit int64) int64 { return ((n-1)/unit + 1) * unit }
