package worker

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/blockcache"
	"goosefs/client"
	"goosefs/ufs"
	"goosefs/wire"

	"golang.org/x/sync/semaphore"
)

const (
	heartbeat    = time.Second      // how often a reader who waits for a slow source is told that all is well here
	retainFor    = 5 * time.Second  // how long bytes that the cache refused wait for their readers
	abandonAfter = 30 * time.Second // how long a flight goes on while nobody waits for it
	tightFor     = time.Second      // after the cache refused bytes, none are fetched ahead
)

// fills fetches data that is not cached. One flight fetches one range of a file. Readers get the bytes from the flight as
// they arrive, and the cache stores them at the same time. A slow or full disk does not delay readers: bytes that cannot be
// cached stay in memory for a moment and are then dropped.
type fills struct {
	ctx       context.Context // ends all flights; replaced by restart
	cancel    context.CancelFunc
	cache     *blockcache.Cache
	sources   *sources
	assembler *client.FS    // reads the parts of patched versions
	shares    *cacheShares  // nil: there are none
	patience  time.Duration // for a silent source
	log       *slog.Logger
	budget

	self       int64  // this worker's id
	node       string // the host that it is on
	neighbours neighbours

	fetching   *semaphore.Weighted // bytes
	copying    *semaphore.Weighted // bytes from other workers
	assembling *semaphore.Weighted // bytes of patched versions, whose parts need the others
	unawaited  *semaphore.Weighted // bytes, see [fills.ensureInTurn]
	keeping    *semaphore.Weighted // bytes that wait for a disk
	buffers    chan []byte         // segment long, to be used again: what the collector takes would have to be cleared anew
	small      chan []byte         // a chunk long
	medium     wire.Buffers        // up to a frame
	wg         sync.WaitGroup      // flights

	readers sequentialReaders
	counts  *counts
	refused atomic.Int64  // when the cache last refused bytes, Unix nanoseconds
	frees   atomic.Uint64 // counts the calls of [fills.forget]

	mu struct {
		sync.Mutex
		flights  map[int64][]*flight // by file id
		retained []*flight           // those that have landed whole but were not kept, oldest first
		bytes    int64               // of them
		stopped  bool                // no flight starts
	}
}

// budget limits the memory of fills, in bytes.
type budget struct {
	segment int64 // one flight, at most; whole chunks
	share   int64 // what is being fetched of one mount; a flight where starting is dear
	all     int64 // what is being fetched; what is being kept, which may wait for a disk when it has come
	lingers int64 // what was not kept and may be wanted yet
}

func newBudget(o Options) budget {
	segment := (o.FillRange + chunk - 1) / chunk * chunk
	all := segment * int64(o.FillConcurrency)
	return budget{segment: segment, share: max(segment, all/2), all: all, lingers: max(segment, all/4)}
}

func newFills(ctx context.Context, counts *counts, sources *sources, o Options) *fills {
	b := newBudget(o)
	f := &fills{
		cache: counts.cache, counts: counts, sources: sources, patience: o.UFSWait, log: o.Log, budget: b,
		fetching: semaphore.NewWeighted(b.all), keeping: semaphore.NewWeighted(b.all),
		copying: semaphore.NewWeighted(b.all), unawaited: semaphore.NewWeighted(b.all), assembling: semaphore.NewWeighted(b.share),
	}
	f.buffers, f.small = make(chan []byte, b.share/b.segment), make(chan []byte, loadBytes/loadLeast)
	f.ctx, f.cancel = context.WithCancel(ctx)
	f.mu.flights = make(map[int64][]*flight)
	return f
}

// stop cancels all flights and waits for them. No new flight starts.
func (f *fills) stop() {
	f.mu.Lock()
	f.mu.stopped = true
	f.mu.Unlock()
	f.cancel()
	f.wg.Wait()
}

// restart runs do while no flight runs and no fetched data is retained.
func (f *fills) restart(ctx context.Context, do func() error) error {
	f.stop()
	f.mu.Lock()
	old := slices.Clone(f.mu.retained)
	f.mu.Unlock()
	for _, fl := range old {
		f.drop(fl)
	}
	err := do()
	f.ctx, f.cancel = context.WithCancel(ctx)
	f.mu.Lock()
	f.mu.stopped = ctx.Err() != nil
	f.mu.Unlock()
	return err
}

// tight reports whether the cache refused bytes lately. Readahead is off then, because its bytes would be dropped.
func (f *fills) tight() bool {
	return time.Since(time.Unix(0, f.refused.Load())) < tightFor
}

// busy reports whether anything is being fetched.
func (f *fills) busy() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, flights := range f.mu.flights {
		for _, fl := range flights {
			select {
			case <-fl.ended:
			default:
				return true
			}
		}
	}
	return false
}

// read returns bytes of the file from w.off on, at least one and at most len(p), from the cache or from a flight. While it
// waits it calls beat at each heartbeat, and ends if that fails.
func (f *fills) read(ctx context.Context, x *file, p []byte, w want, beat func() error) (n int, fromCache bool, err error) {
	for {
		n, err = x.cached.ReadAt(p, w.off)
		if n > 0 {
			return n, true, nil
		}
		if !errors.Is(err, blockcache.ErrMiss) {
			return 0, true, err
		}
		fl, err := f.bring(ctx, x, w)
		if err != nil {
			return 0, false, err
		}
		if fl == nil {
			continue // it has just been kept
		}
		n, err = fl.read(ctx, p, w.off, beat)
		fl.countServed(n)
		f.release(fl)
		if err == errAbandoned {
			continue
		}
		return n, false, err
	}
}

// bring returns the flight that fetches the byte at w.off, as join does, for what may be fetched at all.
func (f *fills) bring(ctx context.Context, x *file, w want) (*flight, error) {
	if x.held {
		fl := f.underWay(x.info.ID, w.off)
		if fl == nil && len(x.cached.Missing(w.off, 1)) > 0 {
			return nil, errNotHeld
		}
		return fl, nil
	}
	src, err := f.sourceOf(ctx, x)
	if err != nil {
		return nil, err
	}
	return f.join(src, x, w), nil
}

// prepare starts fetching the missing bytes of a range without waiting for them.
func (f *fills) prepare(ctx context.Context, x *file, off, n int64) error {
	gaps := x.cached.Missing(off, n)
	if len(gaps) == 0 {
		return nil
	}
	src, err := f.sourceOf(ctx, x)
	if err != nil {
		return err
	}
	for _, gap := range gaps {
		for at := gap.Off; at < gap.Off+gap.Len; {
			fl := f.join(src, x, want{off: at, n: gap.Off + gap.Len - at})
			if fl == nil {
				at = at/chunk*chunk + chunk
				continue
			}
			at = fl.end
			f.release(fl)
		}
	}
	return nil
}

// ensure fetches the missing bytes of a range and returns when they are cached. It fails if the cache refuses them several
// times, see keepAgain.
func (f *fills) ensure(ctx context.Context, x *file, off, n int64) error {
	if !x.near { // somebody counts on this worker to have them
		defer x.cached.Own(off, n)
	}
	for end := off + n; off < end; {
		step := min(end-off, runway*f.segment)
		if err := f.prepare(ctx, x, off, step); err != nil {
			return err
		}
		gaps := x.cached.Missing(off, step)
		if len(gaps) == 0 {
			off += step
			continue
		}
		src, err := f.sourceOf(ctx, x)
		if err != nil {
			return err
		}
		fl := f.join(src, x, want{off: gaps[0].Off, n: gaps[0].Len})
		if fl == nil {
			continue
		}
		if err = fl.waitEnded(ctx); err == nil {
			err = f.keepAgain(ctx, src, x, fl)
		}
		f.release(fl)
		switch {
		case err == errAbandoned:
			continue
		case err != nil:
			return err
		}
		off = fl.end
	}
	return nil
}

// fetchRange fetches the missing bytes of a range, starts readahead after it, and returns when the range is cached.
// errNotKept says that the cache refused it.
func (f *fills) fetchRange(ctx context.Context, x *file, off, n, ahead int64) error {
	for {
		under := n
		if !f.tight() {
			under += f.readahead(x, off+n, ahead)
		}
		if err := f.prepare(ctx, x, off, under); err != nil {
			return err
		}
		gaps := x.cached.Missing(off, n)
		if len(gaps) == 0 {
			return nil
		}
		src, err := f.sourceOf(ctx, x)
		if err != nil {
			return err
		}
		gap := gaps[len(gaps)-1]
		fl := f.join(src, x, want{off: gap.Off + gap.Len - 1, n: 1})
		if fl == nil {
			continue
		}
		err = fl.waitKept(ctx, min(off+n, fl.end)-fl.off)
		f.release(fl)
		if err != nil && err != errAbandoned {
			return err
		}
	}
}

// join returns the flight that fetches the byte at w.off, and starts one if needed. The caller releases it. It returns nil
// if the byte is cached by now.
func (f *fills) join(src *source, x *file, w want) *flight {
	f.mu.Lock()
	defer f.mu.Unlock()
	flights := slices.DeleteFunc(slices.Clone(f.mu.flights[x.info.ID]), x.avoids)
	for _, fl := range flights {
		if fl.off <= w.off && w.off < fl.end {
			fl.hold()
			return fl
		}
	}
	if len(x.cached.Missing(w.off, 1)) == 0 {
		return nil
	}
	if f.mu.stopped || x.epoch != f.sources.epoch() {
		fl := newFlight(x.info.ID, w.off, w.off+1, false)
		fl.mu.err = errStopping
		close(fl.ended)
		return fl
	}
	w.ahead = w.ahead && x.keep && !f.tight() && f.aheadRoom() >= f.segment
	var long int64
	owner := f.ownerOf(src, x, w.off)
	if s, ok := src.UFS().(ufs.Sequential); ok && s.Sequential() && owner == nil {
		long = f.share
	}
	// The next block may be another worker's.
	block := w.off / x.info.BlockSize * x.info.BlockSize
	until := block + min(x.info.BlockSize, x.info.Length-block)
	off, end := extent(w, until, f.segment, long, func(off, end int64) int64 {
		for _, other := range flights {
			if other.off >= off {
				end = min(end, other.off)
			}
		}
		if gap := x.cached.Missing(off, end-off); len(gap) > 0 && gap[0].Off == off {
			end = off + gap[0].Len
		}
		return end
	})
	fl := newFlight(x.info.ID, off, end, x.keep)
	fl.owner = owner
	f.mu.flights[x.info.ID] = append(f.mu.flights[x.info.ID], fl)
	f.wg.Go(func() { f.run(src, fl) })
	return fl
}

// forget stops caching the bytes of files that are being freed. Readers that wait for them still get them.
func (f *fills) forget(files []int64) {
	var flights []*flight
	f.mu.Lock()
	for _, id := range files {
		flights = append(flights, f.mu.flights[id]...)
	}
	freed := f.frees.Add(1)
	for _, fl := range flights {
		fl.freed = cmp.Or(fl.freed, freed)
	}
	f.mu.Unlock()
	for _, fl := range flights {
		fl.forget()
	}
}

// release drops a reference to a flight.
func (f *fills) release(fl *flight) {
	buf, served := fl.release()
	if served > 0 {
		f.cache.Served(fl.file, fl.off, served)
	}
	pool := f.small
	switch int64(cap(buf)) {
	case chunk:
	case f.segment:
		pool = f.buffers
	default:
		if cap(buf) > chunk && cap(buf) <= wire.MaxFrame {
			f.medium.Put(&buf)
		}
		return
	}
	select {
	case pool <- buf:
	default:
	}
}

// buffer returns n bytes for a flight. Those of up to a frame, and those of about a segment, are used again.
func (f *fills) buffer(n int64) []byte {
	size, pool := f.segment, f.buffers
	switch {
	case n <= chunk:
		size, pool = chunk, f.small
	case n <= wire.MaxFrame && n < f.segment/2:
		return *f.medium.Get(int(n))
	case n > f.segment || n < f.segment/2:
		return make([]byte, n)
	}
	select {
	case buf := <-pool:
		return buf[:n]
	default:
		return make([]byte, n, size)
	}
}

// retain keeps a flight listed whose bytes could not all be cached, because its readers may not have read them yet. It is
// dropped after a moment, or when newer flights need the memory.
func (f *fills) retain(fl *flight) bool {
	f.mu.Lock()
	if f.ctx.Err() != nil || fl.size() > f.lingers {
		f.mu.Unlock()
		return false
	}
	f.mu.retained = append(f.mu.retained, fl)
	f.mu.bytes += fl.size()
	var crowded []*flight
	for i, left := 0, f.mu.bytes; left > f.lingers; i++ {
		crowded = append(crowded, f.mu.retained[i])
		left -= f.mu.retained[i].size()
	}
	f.mu.Unlock()
	for _, old := range crowded {
		f.drop(old)
	}
	time.AfterFunc(retainFor, func() { f.drop(fl) })
	return true
}

// drop removes a flight from the lists, if it is still listed.
func (f *fills) drop(fl *flight) {
	f.mu.Lock()
	left := f.mu.flights[fl.file]
	i := slices.Index(left, fl)
	if i >= 0 {
		left = slices.Delete(left, i, i+1)
		if f.mu.flights[fl.file] = left; len(left) == 0 {
			delete(f.mu.flights, fl.file)
		}
	}
	if j := slices.Index(f.mu.retained, fl); j >= 0 {
		f.mu.retained = slices.Delete(f.mu.retained, j, j+1)
		f.mu.bytes -= fl.size()
	}
	f.mu.Unlock()
	if i >= 0 {
		f.release(fl)
	}
}
