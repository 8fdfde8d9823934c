package fill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"goosefs/blockcache"
)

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
