package draft

import (
	"context"
	"errors"
	"slices"
	"time"

	"goosefs/client"
	"goosefs/internal/extent"
	"goosefs/internal/room"
	"goosefs/internal/uploads"
)

const (
	earlyFrom = 16 << 20 // bytes that are written in order before an upload begins, or a block if that is more
	earlyBase = 64 << 20 // published bytes that may come before them: those are sent at the end
	// earlyWindow is how many bytes of parts the leader is told of at once. The links of the workers decide how many are in flight.
	earlyWindow = 1 << 30
)

// early is the upload of a file to its bucket while it is written in order. Nothing of it is visible before the next patch, which names the
// parts that are still right.
//
// Workers send the parts. They have their bytes from the [upload] that runs ahead to the cache. If there is none, because the program has changed
// its bytes or the cache is full, each part is staged: it goes to the cache under an id of its own, and is dropped when it is sent.
//
// The upload only saves time, and any failure just halts it, unless the file goes through (through.go). The file's lock guards it.
type early struct {
	earlyParts
	id      uint64 // 0: it has not begun
	through bool
	window  int64           // bytes that may be staged at once
	staged  map[int64]int64 // their sizes, by id
	staging int64           // bytes that are on their way to the cache
	final   int64           // not 0: all parts of a file of this length are due

	ctx      context.Context
	stop     context.CancelCauseFunc
	failures failures
}

// active reports whether an upload, which may be nil, goes on. One that has failed stays, so that no other begins before the next version.
func (e *early) active() bool { return e != nil && e.ctx.Err() == nil }

// mayBeEarly reports whether the file is being written in order from about its start.
func (f *File) mayBeEarly() bool {
	kept := f.kept(f.info.Length)
	return len(f.Written) == 1 && f.Written[0].From <= kept && kept <= earlyBase && f.Tail == nil && !f.Behind && f.stored() &&
		f.stage != removed && f.stage != unannounced
}

// considerEarly is called after a write.
func (f *File) considerEarly() {
	if f.early.active() {
		f.changed.Broadcast()
	} else if u := f.upload; f.early == nil && u != nil && u.to != nil && f.turn == nil && f.Written.End()-u.from >= max(earlyFrom, u.info.BlockSize) && f.mayBeEarly() {
		f.startEarly(&early{window: 2 * backlog})
	}
}

func (f *File) startEarly(e *early) {
	e.staged = map[int64]int64{}
	e.ctx, e.stop = context.WithCancelCause(context.Background())
	f.early = e
	go f.runEarly(e)
}

var (
	errDropped = errors.New("the upload was given up")
	errTaken   = errors.New("a patch has taken the upload")
)

// endEarly stops the upload, if there is one. It is aborted unless a patch has taken it.
func (f *File) endEarly(why error) {
	if f.early != nil {
		f.early.stop(why)
		f.early = nil
		f.changed.Broadcast()
	}
}

func (f *File) runEarly(e *early) {
	f.mu.Lock()
	defer f.mu.Unlock()
	x, number, path := f.files, f.info.FileNumber(), f.info.Path
	if e.id == 0 {
		var begun early
		var err error
		f.unlocked(func() { begun.id, begun.layout, err = x.fs.BeginEarly(e.ctx, path, number, x.opts.Type) })
		if e.id, e.layout = begun.id, begun.layout; err != nil {
			e.stop(err)
		}
	}
	for f.changed.Broadcast(); e.active(); {
		f.discardStaged(e)
		f.assignParts(e)
		if pending := e.pending(); len(pending) > 0 {
			f.exchangeParts(e, &uploads.Early{Number: number, ID: e.id, Through: e.through, Parts: pending})
		} else {
			f.changed.Wait()
		}
	}
	f.discardStaged(e)
	if f.changed.Broadcast(); e.id != 0 && context.Cause(e.ctx) != errTaken {
		go x.fs.AbortEarly(context.Background(), number, e.id) // or the leader does, when the file has no writer
	}
}

// assignParts finds or makes a source for the parts that are due.
func (f *File) assignParts(e *early) {
	if (f.turn != nil || e.failures.halted) && !e.through || e.failures.pausing > 0 {
		return
	}
	count, bytes := e.underWay()
	for _, p := range e.due(f.Written, e.final) {
		start, u := e.layout.Start(p.Index), f.upload
		switch {
		case bytes >= earlyWindow || e.layout.Parallel > 0 && count >= e.layout.Parallel:
			return
		case u != nil && !u.spoiled && !e.through:
			if u.err != nil || u.to == nil || start < u.from || start+p.Size > u.from+u.sent/u.info.BlockSize*u.info.BlockSize {
				return
			}
			p.Source, p.Offset = u.info.ID, start-u.from
			e.assign(p)
		case f.cache != 0 && !e.through, e.stagedBytes() > 0 && e.stagedBytes()+p.Size > e.window:
			return
		default:
			e.staging += p.Size
			go f.stagePart(e, e.assign(p), start, f.info.Path)
		}
		count, bytes = count+1, bytes+p.Size
	}
}

func (e *early) stagedBytes() int64 {
	all := e.staging
	for _, size := range e.staged {
		all += size
	}
	return all
}

// stagePart brings the bytes of a part to the cache.
func (f *File) stagePart(e *early, p *uploads.Part, start int64, path string) {
	from := newSpanReader(reader{e.ctx, f}, extent.Spans{{From: start, To: start + p.Size}})
	b, err := f.files.send(e.ctx, shipment{path: path, from: from})
	f.mu.Lock()
	defer f.mu.Unlock()
	defer f.changed.Broadcast()
	if e.staging -= p.Size; err == nil {
		p.Source, e.staged[b.ID] = b.ID, b.Size
		f.discardStaged(e) // the upload may have ended meanwhile
	} else if e.retry(p) {
		f.partFailed(e, err)
	}
}

// discardStaged has the workers drop the parts that are sent or outdated.
func (f *File) discardStaged(e *early) {
	pending := e.pending()
	for id, size := range e.staged {
		if !e.active() || !slices.ContainsFunc(pending, func(p uploads.Part) bool { return p.Source == id }) {
			delete(e.staged, id)
			go f.files.fs.Discard(context.Background(), client.Info{ID: id, Length: size, BlockSize: f.info.BlockSize}) // or the masters do, a day later
		}
	}
}

// exchangeParts tells the leader of the parts that wait, and notes which have ended.
func (f *File) exchangeParts(e *early, req *uploads.Early) {
	defer f.changed.Broadcast()
	var ended []uploads.Part
	var err error
	path := f.info.Path
	if f.unlocked(func() { ended, err = f.files.fs.SendEarly(e.ctx, path, req) }); refused(err) || err != nil && !e.through {
		e.stop(err)
	}
	for _, outcome := range ended {
		switch p := e.find(outcome); {
		case p == nil:
		case outcome.Receipt != "":
			p.Receipt, e.failures.since = outcome.Receipt, time.Time{}
		case e.retry(p):
			err = errors.New(outcome.Failure)
		}
	}
	if len(ended) > 0 && e.active() {
		f.releaseSent(e)
	}
	if err != nil {
		f.partFailed(e, err)
	}
}

// failures is how the parts of an upload have failed since the last one was sent.
type failures struct {
	since   time.Time // zero: none has
	halted  bool      // the other parts wait for the close, or for the file to go through
	pausing int       // callers of partFailed; no part starts meanwhile
}

// partFailed pauses the upload, or ends it if it is not worth waiting for.
func (f *File) partFailed(e *early, err error) {
	patience := room.StorePatience
	if !e.through {
		e.failures.halted = true
		return
	}
	if len(e.sent()) == 0 {
		patience /= 10
	}
	full, own := isNoRoom(err), e.stagedBytes() > 0
	if e.failures.since.IsZero() || full && own {
		e.failures.since = time.Now()
	}
	if time.Since(e.failures.since) > patience {
		e.stop(err)
	}
	gained := false
	e.failures.pausing++
	f.unlocked(func() {
		gained = full && !own && f.files.fs.MakeRoom(e.ctx, e.layout.First) == room.Gained
		time.Sleep(2 * room.EvictPause)
	})
	if e.failures.pausing--; gained {
		e.failures.since = time.Time{}
	}
}

// takeEarly ends the upload, and returns what a patch that writes some spans says of it; nil if it has none of their bytes.
func (f *File) takeEarly(writes extent.Spans) *uploads.Early {
	e := f.early
	if !e.active() || len(f.Unchanged) > 0 {
		f.endEarly(errDropped)
		return nil
	}
	e.keepWithin(writes)
	parts := append(e.sent(), e.pending()...)
	if len(parts) == 0 {
		f.endEarly(errDropped)
		return nil
	}
	f.endEarly(errTaken)
	return &uploads.Early{Number: f.info.FileNumber(), ID: e.id, Written: f.lastWrite, Parts: parts}
}
