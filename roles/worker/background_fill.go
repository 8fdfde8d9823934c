package worker

import (
	"context"
	"errors"
	"sync"
	"time"

	"goosefs/blockcache"
	"goosefs/wire"
)

const (
	backgroundQueue  = 64   // files that wait; further requests are refused
	backgroundAtOnce = 2    // files that are fetched at once, a segment of each
	backgroundShare  = 0.25 // of a cache directory: a larger file is not fetched in the background
	backgroundPauses = 10   // times tightFor, while the cache refuses bytes; then the file is given up
	backgroundTries  = 30   // a second apart, until a file is verified

	backgroundYield  = 100 * time.Millisecond // pause before a segment while other fetches run
	backgroundYields = 10                     // pauses; then the segment is fetched anyway
)

// backgroundFills completes cached files, so that programs on this host can open them directly. A mount asks for a file when
// its readers went on long enough. Files are fetched a segment at a time while nothing else is fetched, or else a segment a
// second. A file is given up when the cache has no room or its disk is too slow.
type backgroundFills struct {
	worker *Worker
	next   chan int64
	mu     struct {
		sync.Mutex
		waiting map[int64]bool // or being fetched
	}
}

// startBackgroundFills starts the goroutines that fetch files.
func (w *Worker) startBackgroundFills() *backgroundFills {
	r := &backgroundFills{worker: w, next: make(chan int64, backgroundQueue)}
	r.mu.waiting = make(map[int64]bool)
	for range backgroundAtOnce {
		w.wg.Go(r.run)
	}
	return r
}

// add queues a file, and reports whether the queue had room.
func (r *backgroundFills) add(file int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.waiting[file] {
		return true
	}
	select {
	case r.next <- file:
		r.mu.waiting[file] = true
		return true
	default:
		return false
	}
}

func (r *backgroundFills) remove(file int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.mu.waiting, file)
}

func (r *backgroundFills) run() {
	w := r.worker
	for {
		select {
		case <-w.ctx.Done():
			return
		case file := <-r.next:
			n, err := r.fetch(w.ctx, file)
			r.remove(file)
			if err != nil && w.ctx.Err() == nil {
				w.log.Debug("cannot complete a cached file in the background", "file", file, "err", err)
			}
			if n > 0 {
				w.reports.reportNow()
			}
		}
	}
}

// fetch fetches the missing bytes of a file, also those that the cache finds damaged when it verifies them. It returns how
// many there were.
func (r *backgroundFills) fetch(ctx context.Context, file int64) (bytes int64, err error) {
	x, err := r.worker.open(ctx, wire.BlockID(file, 0), true)
	if err != nil {
		return 0, err
	}
	defer x.cached.Release()
	if x.near = true; x.cached.Share() > backgroundShare {
		return 0, errLarge
	}
	for tries := 0; tries < backgroundTries && ctx.Err() == nil; tries++ {
		n, err := r.fetchOnce(ctx, x)
		bytes += n
		if err != nil {
			return bytes, err
		}
		switch err := r.worker.cache.CheckShared(file); {
		case errors.Is(err, blockcache.ErrUnverified):
			pause(ctx, time.Second)
		case !errors.Is(err, blockcache.ErrPartial):
			return bytes, err
		}
	}
	return bytes, ctx.Err()
}

// fetchOnce fetches the bytes that are known to be missing.
func (r *backgroundFills) fetchOnce(ctx context.Context, x *file) (bytes int64, err error) {
	fills := r.worker.fills
	for off := int64(0); off < x.info.Length; {
		n := min(fills.segment, x.info.Length-off)
		gaps := x.cached.Missing(off, n)
		off += n
		if len(gaps) == 0 {
			continue
		}
		if x.cached.Evicted(gaps[0].Off) { // it has just passed through, and would again
			return bytes, errTight
		}
		for yields := 0; yields < backgroundYields && fills.busy() && ctx.Err() == nil; yields++ {
			pause(ctx, backgroundYield)
		}
		for tries := 0; fills.tight(); tries++ {
			if tries == backgroundPauses || ctx.Err() != nil {
				return bytes, errTight
			}
			pause(ctx, tightFor)
		}
		if err := fills.ensure(ctx, x, gaps[0].Off, off-gaps[0].Off); err != nil {
			return bytes, err
		}
		for _, gap := range gaps {
			bytes += gap.Len
		}
	}
	return bytes, nil
}
