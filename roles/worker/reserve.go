package worker

import (
	"context"
	"time"

	"golang.org/x/sync/semaphore"
)

// reserve waits for the memory of a flight: first from the mount's share, so that a slow source delays only its own readers, then from
// the total. Copies from other workers have memory of their own: two workers that had given all to copies from each other could not
// fetch what the other one waits for.
func (f *fills) reserve(src *source, fl *flight) (done func(), err error) {
	share, total, n := src.fetching, f.fetching, fl.size()
	if src.patched() && fl.owner == nil {
		return func() { f.assembling.Release(n) }, f.assembling.Acquire(f.ctx, n)
	}
	if fl.owner != nil {
		share, total = src.copying, f.copying
	}
	if err := f.acquire(src, share, n); err != nil {
		return nil, err
	}
	if err := f.acquire(src, total, n); err != nil {
		share.Release(n)
		return nil, err
	}
	return func() {
		total.Release(n)
		share.Release(n)
	}, nil
}

// acquire waits for as long as the mount brings a segment in each period of patience: a long queue that moves is no failure.
// Nor is one that has waited for the source's limit of requests during that period.
func (f *fills) acquire(src *source, memory *semaphore.Weighted, n int64) error {
	if memory.TryAcquire(n) {
		return nil
	}
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	go func() {
		defer cancel()
		for moves := true; moves && ctx.Err() == nil; {
			before, throttled := src.received.Load(), src.throttled.Load() > 0
			pause(ctx, f.patience)
			moves = throttled || src.throttled.Load() > 0 || src.received.Load() >= before+f.segment
		}
	}()
	began := time.Now()
	switch err := memory.Acquire(ctx, n); {
	case err == nil:
		return nil
	case f.ctx.Err() != nil:
		return errStopping
	}
	return sourceCrowded(src, time.Since(began).Truncate(f.patience))
}

// ensureInTurn is ensure for a range that nobody waits for. Few of them are fetched at once, or readers would queue behind all.
func (f *fills) ensureInTurn(ctx context.Context, x *file, off, n int64) error {
	atOnce := min(n, runway*f.segment, f.all)
	if err := f.unawaited.Acquire(ctx, atOnce); err != nil {
		return err
	}
	defer f.unawaited.Release(atOnce)
	return f.ensure(ctx, x, off, n)
}
