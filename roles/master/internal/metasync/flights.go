package metasync

import (
	"context"
	"slices"
	"sync"
	"time"
)

// flights lets everybody who asks the same at the same time share one answer, as long as it is young enough for them:
// who asks for the present state is not given what was seen before. At most one flight per key is under way and one
// waits, however many ask.
type flights struct {
	mu struct {
		sync.Mutex
		running, waiting map[string]*flight
	}
}

// flight is one question on its way.
type flight struct {
	began time.Time // zero: not yet
	done  chan struct{}
	err   error // once done

	asking  int             // how many wait for it; guarded by the lock of flights
	wanted  context.Context // ends when the last of them leaves; nil: it goes on then
	abandon context.CancelFunc
}

func newFlights() *flights {
	f := &flights{}
	f.mu.running = make(map[string]*flight)
	f.mu.waiting = make(map[string]*flight)
	return f
}

// do asks, by way of run, or shares the answer of somebody who asks the same and began no earlier than since. spawn
// starts a goroutine. A flight goes on when those who wait for it have left.
func (f *flights) do(ctx context.Context, key string, since time.Time, spawn func(func()), run func() error) error {
	return f.share(ctx, key, since, spawn, func(context.Context) error { return run() }, func() *flight { return &flight{done: make(chan struct{})} })
}

// doWhileWanted is do for what takes long: its context ends when all who wait have left, and nobody shares it then.
func (f *flights) doWhileWanted(ctx context.Context, key string, since time.Time, spawn func(func()), run func(wanted context.Context) error) error {
	return f.share(ctx, key, since, spawn, run, func() *flight { return newFlight(context.WithCancel(context.Background())) })
}

func newFlight(wanted context.Context, abandon context.CancelFunc) *flight {
	return &flight{done: make(chan struct{}), wanted: wanted, abandon: abandon}
}

func (f *flights) share(ctx context.Context, key string, since time.Time, spawn func(func()), run func(context.Context) error, fresh func() *flight) error {
	mine := f.join(key, since, spawn, run, fresh)
	defer f.leave(mine)
	select {
	case <-mine.done:
		return mine.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (f *flights) join(key string, since time.Time, spawn func(func()), run func(context.Context) error, fresh func() *flight) *flight {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := f.mu.running[key]
	switch {
	case now == nil:
		now = fresh()
		now.began = time.Now()
		f.mu.running[key] = now
		spawn(func() { f.fly(key, now, run) })
	case now.began.Before(since) || now.abandoned():
		if now = f.mu.waiting[key]; now == nil || now.abandoned() {
			now = fresh()
			f.mu.waiting[key] = now
		}
	}
	now.asking++
	return now
}

func (x *flight) abandoned() bool { return x.abandon != nil && x.wanted.Err() != nil }

func (f *flights) leave(x *flight) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if x.asking--; x.asking == 0 && x.abandon != nil {
		x.abandon()
	}
}

// fly runs the flight, and then the one that waits behind it. Who asks after the answer was given does not share it.
func (f *flights) fly(key string, now *flight, run func(context.Context) error) {
	for now != nil {
		now.err = run(now.wanted)
		next := f.next(key)
		close(now.done)
		now = next
	}
}

// next starts the flight that waits behind the one that ended.
func (f *flights) next(key string) *flight {
	f.mu.Lock()
	defer f.mu.Unlock()
	next := f.mu.waiting[key]
	delete(f.mu.waiting, key)
	if next == nil {
		delete(f.mu.running, key)
		return nil
	}
	next.began = time.Now()
	f.mu.running[key] = next
	return next
}

// underWay reports whether a flight of any of the keys is running.
func (f *flights) underWay(keys ...string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.ContainsFunc(keys, func(key string) bool { return f.mu.running[key] != nil })
}

// askers is how many wait for the flight of a key that is running.
func (f *flights) askers(key string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now := f.mu.running[key]; now != nil {
		return now.asking
	}
	return 0
}
