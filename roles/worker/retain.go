package worker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/worker/fill"
)

// retained are the files of which the leader has blocks kept in the cache: programs have them open, and their under file system is about
// to lose them. The leader repeats its orders, so nothing of this outlives the process.
type retained struct {
	mu    sync.Mutex
	files map[int64]*retention
}

type retention struct {
	stop context.CancelFunc // nil: no order is being obeyed
	last *clusterpb.RetainedBlocks
	size int64 // bytes that it may pin
}

// begin notes an order. The context is nil if one about that file is being obeyed.
func (r *retained) begin(ctx context.Context, file int64) (context.Context, *retention) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.files == nil {
		r.files = make(map[int64]*retention)
	}
	one := cmp.Or(r.files[file], &retention{})
	if r.files[file] = one; one.stop != nil {
		return nil, nil
	}
	ctx, one.stop = context.WithCancel(ctx)
	return ctx, one
}

// admit decides whether a file may pin so many bytes of a cache. A third is left to writers: a mount publishes a file of that size in one step.
func (r *retained) admit(one *retention, size, cache int64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	left := cache - cache/3
	for _, other := range r.files {
		if other != one {
			left -= other.size
		}
	}
	if size > max(left, one.size) {
		return fmt.Errorf("removed files may take two thirds of its cache, and %d bytes of that are left: %w", max(left, 0), syscall.ENOSPC)
	}
	one.size = size
	return nil
}

func (r *retained) end(one *retention, outcome *clusterpb.RetainedBlocks) {
	r.mu.Lock()
	defer r.mu.Unlock()
	one.stop()
	if one.stop, one.last = nil, outcome; outcome.GetFailure() != "" {
		one.size = 0
	}
}

// forget stops the work for files, and says whether any was retained.
func (r *retained) forget(files ...int64) (was bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range files {
		if one := r.files[id]; one != nil {
			if was = true; one.stop != nil {
				one.stop()
			}
			delete(r.files, id)
		}
	}
	return was
}

func (r *retained) has(file int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.files[file] != nil
}

func (r *retained) report() (all []*clusterpb.RetainedBlocks) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, one := range r.files {
		if one.last != nil {
			all = append(all, one.last)
		}
	}
	return all
}

// retain obeys an order in the background.
func (w *Worker) retain(o *clusterpb.RetainOrder) {
	file := o.GetFileId()
	if len(o.GetBlocks()) == 0 {
		if w.retained.forget(file) {
			w.pin([]int64{file}, false)
		}
		return
	}
	ctx, one := w.retained.begin(w.ctx, file)
	if ctx == nil {
		return
	}
	w.wg.Go(func() {
		outcome := &clusterpb.RetainedBlocks{FileId: file, Blocks: o.GetBlocks()}
		if err := w.cacheAndPin(ctx, one, file, o.GetBlocks()); err != nil {
			w.pin([]int64{file}, false) // a part of it is of no use
			outcome.Failure = err.Error()
		}
		w.retained.end(one, outcome)
		w.reports.reportNow()
	})
}

func (w *Worker) cacheAndPin(ctx context.Context, one *retention, id int64, blocks []int64) error {
	w.pin([]int64{id}, true)
	x, err := w.fills.open(ctx, wire.BlockID(id, 0), true)
	if err != nil {
		return err
	}
	defer x.Cached.Release()
	size := x.Info.BlockSize
	var wanted, room int64
	for _, i := range blocks {
		wanted += min(size, x.Info.Length-i*size)
	}
	for _, t := range w.cache.Usage() {
		room += t.Quota
	}
	if err := w.retained.admit(one, wanted, room); err != nil {
		return err
	}
	blocks = slices.DeleteFunc(slices.Clone(blocks), func(i int64) bool {
		return w.cachedWritten(wire.BlockID(id, i)) == min(size, x.Info.Length-i*size)
	})
	for _, i := range blocks {
		for _, n := range []int64{1, min(size, x.Info.Length-i*size)} { // only what is cached can be pinned
			if err := w.fills.ensure(ctx, x, i*size, n, fill.Demand); err != nil {
				return err
			}
			w.cache.Pin(id, true)
		}
	}
	return ctx.Err()
}
