package worker

import (
	"context"
	"fmt"
	"sync"
	"syscall"

	"goosefs/internal/wire/clusterpb"
)

// takesAtOnce is how many blocks a worker copies at once to restore their copies.
const takesAtOnce = 4

// takes are the leader's orders to copy unpersisted blocks. It repeats them at each check until they are done, so each is held once.
type takes struct {
	mu struct {
		sync.Mutex
		waiting []*clusterpb.TakeOrder
		known   map[int64]bool // blocks that wait or are being copied
		running int            // goroutines
	}
}

// add queues orders, and says how many more goroutines are to be started for them.
func (t *takes) add(orders []*clusterpb.TakeOrder) (more int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.known == nil {
		t.mu.known = make(map[int64]bool)
	}
	for _, o := range orders {
		if block := o.GetBlockId(); block > 0 && isBlock(block) && !t.mu.known[block] {
			t.mu.known[block] = true
			t.mu.waiting = append(t.mu.waiting, o)
		}
	}
	more = min(takesAtOnce-t.mu.running, len(t.mu.waiting))
	t.mu.running += more
	return more
}

// next ends an order, which may be nil, and gives the next. After nil the goroutine must end.
func (t *takes) next(done *clusterpb.TakeOrder) *clusterpb.TakeOrder {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.mu.known, done.GetBlockId())
	if len(t.mu.waiting) == 0 {
		t.mu.running--
		t.mu.waiting = nil
		return nil
	}
	o := t.mu.waiting[0]
	t.mu.waiting = t.mu.waiting[1:]
	return o
}

// take copies blocks in the background.
func (w *Worker) take(orders []*clusterpb.TakeOrder) {
	for range w.takes.add(orders) {
		w.wg.Go(func() {
			warned := false // a full disk fails them all
			for o := w.takes.next(nil); o != nil && w.ctx.Err() == nil; o = w.takes.next(o) {
				if err := w.restoreCopy(w.ctx, o); err != nil && w.ctx.Err() == nil && !warned {
					warned = true
					w.log.Warn("cannot make another copy of an unpersisted block", "block", o.GetBlockId(), "err", err)
				}
			}
		})
	}
}

// restoreCopy copies a block from a worker that has all of it, unless there are enough copies by now.
func (w *Worker) restoreCopy(ctx context.Context, o *clusterpb.TakeOrder) error {
	block := o.GetBlockId()
	if w.leaving.departure() != nil || w.cache.CachedBytes(block) == o.GetLength() {
		return nil
	}
	where, err := w.masters.BlockLocations(ctx, block)
	if err != nil {
		return err
	}
	hosts := make(map[string]bool)
	for _, h := range w.wholeHolders(where, o.GetLength()) {
		if !h.GetLeaving() {
			hosts[h.GetHost()] = true
		}
	}
	if len(hosts) >= int(o.GetCopies()) {
		return nil
	}
	return w.copyFromHolders(ctx, where, block, o.GetLength())
}

// wholeHolders are the other live workers that have all bytes of a block. One that found a chunk damaged has fewer.
func (w *Worker) wholeHolders(where *clusterpb.BlockWhereabouts, length int64) (whole []*clusterpb.BlockHolder) {
	for _, h := range where.GetHolders() {
		if h.GetLive() && !h.GetNear() && h.GetWorkerId() != w.ID() && h.GetBytes() == length {
			whole = append(whole, h)
		}
	}
	return whole
}

// copyFromHolders tries them in turn.
func (w *Worker) copyFromHolders(ctx context.Context, where *clusterpb.BlockWhereabouts, block, length int64) error {
	err := fmt.Errorf("no worker has block %d: %w", block, syscall.ENOENT)
	for _, h := range w.wholeHolders(where, length) {
		if err = w.copyBlock(ctx, h, block); err == nil {
			w.cache.MarkSpare(block)
			w.reports.reportNow()
			return nil
		}
	}
	return err
}
