package worker

import (
	"context"
	"fmt"
	"os"
	"runtime/debug"
	"sync/atomic"

	"goosefs/blockcache"
	"goosefs/internal/wire"
)

// unlessHung runs work that may wait for a disk, in a goroutine of its own. It stops waiting when a disk begins to hang and concerned
// reports true. The work goes on when the disk recovers.
func (w *Worker) unlessHung(concerned func() bool, work func() error) error {
	hang, done := w.cache.NextHang(), make(chan error, 1)
	w.wg.Go(func() {
		defer func() {
			if p := recover(); p != nil { // as for the handler of a call
				w.log.Error("panic in work on the cache", "panic", p, "stack", string(debug.Stack()))
				done <- fmt.Errorf("internal error: %v", p)
			}
		}()
		done <- work()
	})
	for {
		select {
		case err := <-done:
			return err
		case <-hang:
			hang = w.cache.NextHang()
			if concerned() {
				return wire.DiskHung()
			}
		}
	}
}

// writeBlock has fill write and commit a block of about this length. It fails with [wire.DiskHung] if the block's disk hangs, so that the
// client writes it to another worker. A write that was given up so commits nothing that it has not begun to commit.
// adopt is nil, or the immutable file from which fill reads the block.
func (w *Worker) writeBlock(ctx context.Context, block, about int64, adopt *os.File, fill func(context.Context, sink) error) error {
	if w.cache.WritesHang() {
		return wire.DiskHung()
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var to atomic.Pointer[blockcache.Writer]
	concerned := func() bool { return to.Load() == nil || to.Load().Hangs() }
	return w.unlessHung(concerned, func() error { return w.writeToCache(ctx, block, about, adopt, &to, fill) })
}

// release obeys the orders that free space, without letting a hung disk hold up later orders.
func (w *Worker) release(files, blocks, persisted []int64) {
	if len(files)+len(blocks)+len(persisted) == 0 {
		return
	}
	_ = w.unlessHung(func() bool { return true }, func() error {
		if len(files) > 0 {
			w.retained.forget(files...)
			w.fills.Forget(files)
			for _, id := range files {
				w.dropFile(id)
			}
			w.sources.forget(files)
		}
		for _, block := range blocks {
			w.dropBlock(block)
		}
		for _, id := range persisted {
			for _, block := range w.writtenBlocks.of(id) {
				w.cache.LetGo(block)
			}
		}
		return nil
	})
}
