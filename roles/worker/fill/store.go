package fill

import (
	"context"
	"sync"
	"time"

	"goosefs/blockcache"
)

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
