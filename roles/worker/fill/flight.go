package fill

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/blockcache"
	"goosefs/ufs/link"
)

const (
	pieceSize      = 256 << 10        // of a buffer
	unstoredPieces = 1                // that a flight holds if no reader waits for it; one is stored while the processor has it cached
	diskPatience   = 30 * time.Second // of speculation

	// How long a flight goes on after its last interest. A reader has none between two reads, and the next reader may be about to come.
	linger          = 2 * time.Second
	rangelessLinger = 30 * time.Second // where a new request would begin at the object's start
)

// interest is why a caller joins a flight.
type interest int

const (
	reading     interest = iota // until it leaves
	loading                     // until it leaves; it needs the bytes stored
	speculating                 // until the file is released
	expecting                   // until it leaves; it is about to read
)

// Flight is the fetch of one range. Its bytes are written, verified, stored and released, in this order, and readers see those between
// released and verified. A flight of demand keeps all of them until it ends. Any other releases each piece once it is stored, and goes no
// faster than the disk, so readahead takes room in the cache and hardly any memory.
type Flight struct {
	scheduler *Scheduler
	info      blockcache.FileInfo
	origin    Origin
	off, end  int64
	piece     int64         // bytes of one buffer
	storable  chan struct{} // a token: another piece is verified, or none will be
	done      chan struct{}
	started   atomic.Bool

	// Guarded by the scheduler's lock. All but freed are constant once the flight has started.
	priority Priority
	due      int64
	memory   int64
	ticket   *link.Ticket // nil if its route has no link
	cancel   context.CancelCauseFunc
	freed    uint64 // the clock when its file was freed; 0: it was not

	putting   sync.Mutex // held while the cache takes a piece
	forgotten bool       // guarded by putting

	mu                                  sync.Mutex
	pieces                              []*[]byte
	written, verified, stored, released int64
	served                              int64 // bytes that readers have copied
	storing, speculative, discarded     bool
	readers, loaders, expecters         int
	lingers                             time.Time     // until when it is wanted without an interest
	expiry                              *time.Timer   // at that time
	err                                 error         // why no more bytes come
	failed                              time.Time     // when err was set
	changed                             chan struct{} // nil: nobody waits
}

func newFlight(s *Scheduler, x *File, origin Origin, r blockcache.Range) *Flight {
	fl := &Flight{
		scheduler: s, info: x.Info, origin: origin, off: r.Off, end: r.Off + r.Len, piece: pieceSize, storing: x.Store,
		storable: make(chan struct{}, 1), done: make(chan struct{}),
	}
	if r.Len == x.Info.Length && x.Cached.Packs() { // only what is put at once is packed
		fl.piece = r.Len
	}
	return fl
}

func (fl *Flight) size() int64       { return fl.end - fl.off }
func (fl *Flight) near() bool        { return fl.origin.Route.Kind == Peer }
func (fl *Flight) class() link.Class { return link.ClassOf(fl.priority, fl.size()) }

// Rest forgets the bytes that were not verified, and returns the range of the file that is still to be fetched.
func (fl *Flight) Rest() (off, n int64) {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	fl.written = fl.verified
	return fl.off + fl.verified, fl.size() - fl.verified
}

// Buffer returns the memory for the next bytes. It may wait for the disk, and fails with [ErrAbandoned] if nobody wants them.
func (fl *Flight) Buffer(ctx context.Context) ([]byte, error) {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	for fl.priority != Demand && fl.storing && fl.readers == 0 && fl.verified-fl.stored >= unstoredPieces*fl.piece && fl.wantedLocked() {
		changed, hung := fl.changedLocked(), false
		fl.mu.Unlock()
		select {
		case <-changed:
		case <-time.After(diskPatience):
			hung = true
		case <-ctx.Done():
		}
		fl.mu.Lock()
		if fl.speculative = fl.speculative && !hung; ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
	if !fl.wantedLocked() {
		return nil, ErrAbandoned
	}
	i := int(fl.written / fl.piece)
	if i == len(fl.pieces) {
		fl.pieces = append(fl.pieces, fl.scheduler.buffers.Get(int(min(fl.piece, fl.size()-fl.written))))
	}
	return (*fl.pieces[i])[fl.written%fl.piece:], nil
}

// Advance notes that n bytes were written to the buffer. verified reports whether all so far are known to be of the file's version.
func (fl *Flight) Advance(n int, verified bool) {
	route := fl.origin.Route
	route.received.Add(int64(n))
	fl.mu.Lock()
	defer fl.mu.Unlock()
	if fl.written += int64(n); fl.written < fl.size() {
		route.streams.Store(verified)
	}
	if !verified {
		return
	}
	if fl.written/fl.piece > fl.verified/fl.piece || fl.written == fl.size() {
		fl.notifyStorer()
	}
	fl.verified = fl.written
	fl.notifyLocked()
}

// Append adds verified bytes.
func (fl *Flight) Append(ctx context.Context, p []byte) error {
	for len(p) > 0 {
		buf, err := fl.Buffer(ctx)
		if err != nil {
			return err
		}
		n := copy(buf, p)
		fl.Advance(n, true)
		p = p[n:]
	}
	return nil
}

// Wanted reports whether anybody has a use for the flight's bytes.
func (fl *Flight) Wanted() bool {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	return fl.wantedLocked()
}

func (fl *Flight) wantedLocked() bool {
	return fl.readers+fl.expecters > 0 || fl.storing && (fl.loaders > 0 || fl.speculative) || time.Now().Before(fl.lingers)
}

// lingerLocked keeps the flight wanted for a while, and has it abandoned if it is not after that.
func (fl *Flight) lingerLocked() {
	d := linger
	if fl.origin.Rangeless {
		d = rangelessLinger
	}
	if fl.lingers = time.Now().Add(d); fl.expiry == nil {
		fl.expiry = time.AfterFunc(d, func() { fl.scheduler.abandon(fl) })
	} else {
		fl.expiry.Reset(d)
	}
}

// spent reports whether the cache has taken all bytes, and no stream is about to read them. A small cache may evict them first.
func (fl *Flight) spent() bool {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	return fl.stored == fl.size() && (fl.expecters == 0 || fl.priority != Demand)
}

// enter registers an interest, unless the flight cannot serve it.
func (fl *Flight) enter(w want) bool {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	if w.off < fl.off+fl.released || w.interest == loading && (!fl.storing || w.off < fl.off+fl.stored) {
		return false
	}
	switch w.interest {
	case reading:
		fl.readers++
		fl.notifyLocked()
	case loading:
		fl.loaders++
	case expecting:
		fl.expecters++
	case speculating:
		fl.speculative = true
	}
	return true
}

func (fl *Flight) leave(i interest) {
	fl.mu.Lock()
	switch i {
	case reading:
		fl.readers--
	case loading:
		fl.loaders--
	case expecting:
		fl.expecters--
	case speculating:
		fl.speculative = false
	}
	if fl.verified < fl.size() && fl.err == nil && (i == reading || i == expecting || fl.started.Load()) {
		fl.lingerLocked()
	}
	fl.releaseLocked()
	fl.mu.Unlock()
}

// copyAt copies verified bytes from an offset of the file on. If there are none yet, it returns what to wait for.
func (fl *Flight) copyAt(p []byte, off int64) (n int, changed <-chan struct{}, err error) {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	switch off -= fl.off; {
	case off < fl.verified:
	case fl.err != nil:
		return 0, nil, fl.err
	default:
		return 0, fl.changedLocked(), nil
	}
	for p = p[:min(int64(len(p)), fl.verified-off)]; n < len(p); {
		at := off + int64(n)
		n += copy(p[n:], (*fl.pieces[at/fl.piece])[at%fl.piece:])
	}
	fl.served += int64(n)
	return n, nil, nil
}

// awaitDone waits until the cache has stored all bytes.
func (fl *Flight) awaitDone(ctx context.Context) error {
	select {
	case <-fl.done:
	case <-ctx.Done():
		return ctx.Err()
	}
	fl.mu.Lock()
	defer fl.mu.Unlock()
	if !fl.storing && (fl.err == nil || fl.err == ErrAbandoned) {
		return ErrNotStored
	}
	return fl.err
}

func (fl *Flight) fail(err error) {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	fl.err, fl.failed = err, time.Now()
	fl.notifyLocked()
	fl.notifyStorer()
}

// failureAt returns the error with which the flight has just failed to fetch the byte at an offset of the file, or nil.
func (fl *Flight) failureAt(off int64) error {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	if off < fl.off+fl.verified || off >= fl.end || fl.err == ErrAbandoned || time.Since(fl.failed) > retainFor {
		return nil
	}
	return fl.err
}

// discard releases all buffers of a flight that has ended and is not listed, as soon as no reader is left.
func (fl *Flight) discard() {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	fl.discarded = true
	fl.releaseLocked()
}

func (fl *Flight) releaseLocked() {
	if fl.readers > 0 || !fl.discarded && (fl.stored == 0 || fl.priority == Demand) {
		return
	}
	for i := fl.released / fl.piece; i < int64(len(fl.pieces)) && (fl.discarded || fl.released+fl.piece <= fl.stored); i++ {
		fl.scheduler.buffers.Put(fl.pieces[i])
		fl.pieces[i], fl.released = nil, fl.released+fl.piece
	}
	if fl.discarded && fl.served > 0 {
		fl.scheduler.cache.Served(fl.info.ID, fl.off, min(fl.served, fl.size()))
		fl.served = 0
	}
}

func (fl *Flight) changedLocked() <-chan struct{} {
	if fl.changed == nil {
		fl.changed = make(chan struct{})
	}
	return fl.changed
}

func (fl *Flight) notifyLocked() {
	if fl.changed != nil {
		close(fl.changed)
		fl.changed = nil
	}
}

// Priority returns the priority with which the flight was started.
func (fl *Flight) Priority() Priority { return fl.priority }

// A refused piece is offered to the cache once more or, if a loader waits for it, several times with growing pauses.
const (
	storeTries = 5
	storePause = 25 * time.Millisecond
)

// startStoring passes the flight's bytes to the cache as they arrive, unless too many wait for the disks already. What it returns is for
// after the fetch. A single piece is stored only then, which saves a goroutine.
func (fl *Flight) startStoring(ctx context.Context) (await func()) {
	s := fl.scheduler
	fl.mu.Lock()
	if fl.storing && fl.loaders == 0 && s.backlog.Load() >= s.options.Memory/2 {
		fl.storing = false
		s.refused.Store(time.Now().UnixNano())
	}
	storing := fl.storing
	fl.mu.Unlock()
	if !storing {
		return func() {}
	}
	cached, err := s.cache.Acquire(fl.info)
	if err != nil {
		fl.noteStored(0, false)
		return func() {}
	}
	if fl.size() <= fl.piece {
		return func() { fl.store(ctx, cached) }
	}
	var storer sync.WaitGroup
	storer.Go(func() { fl.store(ctx, cached) })
	return storer.Wait
}

func (fl *Flight) store(ctx context.Context, cached *blockcache.File) {
	defer cached.Release()
	if !fl.near() {
		defer cached.Own(fl.off, fl.size()) // what came as a near copy meanwhile
	}
	for at := int64(0); at < fl.size(); at += fl.piece {
		p := fl.awaitPiece(at)
		if p == nil {
			return
		}
		kept := fl.put(ctx, cached, at, p)
		if fl.noteStored(len(p), kept); !kept {
			return
		}
	}
}

// awaitPiece returns the piece at an offset of the flight once all of it is verified, or nil if it never will be.
func (fl *Flight) awaitPiece(at int64) (p []byte) {
	for ; ; <-fl.storable {
		fl.mu.Lock()
		if fl.verified >= min(at+fl.piece, fl.size()) {
			p = *fl.pieces[at/fl.piece]
		}
		failed := fl.err != nil
		fl.mu.Unlock()
		if p != nil || failed {
			return p
		}
	}
}

func (fl *Flight) notifyStorer() {
	select {
	case fl.storable <- struct{}{}:
	default:
	}
}

// put offers a piece to the cache, unless the file was freed.
func (fl *Flight) put(ctx context.Context, cached *blockcache.File, at int64, p []byte) (kept bool) {
	put := cached.Put
	if fl.near() {
		put = cached.PutNear
	}
	for try := range storeTries {
		fl.putting.Lock()
		forgotten := fl.forgotten
		if !forgotten {
			kept, _ = put(fl.off+at, p) // an error is a refusal, too
		}
		fl.putting.Unlock()
		fl.mu.Lock()
		insists := fl.loaders > 0 || try == 0 // its block may just be under eviction
		fl.mu.Unlock()
		if kept || forgotten {
			return kept
		}
		if !insists || ctx.Err() != nil {
			break
		}
		time.Sleep(storePause << try)
	}
	if !fl.near() {
		fl.scheduler.refused.Store(time.Now().UnixNano())
	}
	return false
}

func (fl *Flight) noteStored(n int, kept bool) {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	if fl.storing = kept; kept {
		fl.stored += int64(n)
	}
	fl.releaseLocked()
	fl.notifyLocked()
}

// forget stops storing. When it returns, no bytes are being put.
func (fl *Flight) forget() {
	fl.putting.Lock()
	defer fl.putting.Unlock()
	fl.forgotten = true
}
