package fuse

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// blockedAfter is when the kernel is taken to wait for a request of this mount. That request may wait for another mount, which may be
// in the same state. So other hosts are let go on, and until the kernel has been told, each open has it look up its path again.
const blockedAfter = 5 * time.Millisecond

// expiries has the kernel forget names. That needs the lock of their directory, which a request may hold for long. So each directory has
// its own goroutine, and holds up no other.
type expiries struct {
	expire   func(dir uint64, name string)
	running  sync.WaitGroup
	overdue  atomic.Int64              // waits that have been given up, for names that the kernel still believes
	caughtUp atomic.Pointer[time.Time] // when the last of them has ended

	mu   sync.Mutex
	dirs map[uint64]*expiry
}

// expiry is the work in one directory.
type expiry struct {
	dir uint64

	// Guarded by the lock of the expiries.
	names map[string]bool // that come next
	next  chan struct{}   // closed when those are done
	last  chan struct{}   // closed when all that has been added is done
}

func newExpiries(expire func(dir uint64, name string)) *expiries {
	return &expiries{expire: expire, dirs: map[uint64]*expiry{}}
}

func (x *expiries) add(dir uint64, name string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	e := x.dirs[dir]
	if e == nil {
		e = &expiry{dir: dir}
		x.dirs[dir] = e
		x.running.Go(func() { x.work(dir, e) })
	}
	if e.names == nil {
		e.names, e.next = map[string]bool{}, make(chan struct{})
	}
	e.names[name], e.last = true, e.next
}

func (x *expiries) work(dir uint64, e *expiry) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for e.names != nil {
		names, done := e.names, e.next
		e.names = nil
		x.mu.Unlock()
		for name := range names {
			x.expire(dir, name)
		}
		close(done)
		x.mu.Lock()
	}
	delete(x.dirs, dir)
}

// await returns when the kernel has been told of all names so far, or ctx ends. It does not wait for a directory for which
// skip reports true. skip may be nil.
func (x *expiries) await(ctx context.Context, skip func(dir uint64) bool) {
	pending := map[*expiry]chan struct{}{}
	x.mu.Lock()
	for _, e := range x.dirs {
		pending[e] = e.last
	}
	x.mu.Unlock()
	for e, done := range pending {
		for pending[e] != nil {
			select {
			case <-done:
				delete(pending, e)
			case <-time.After(blockedAfter):
				for e, done := range pending {
					if skip != nil && skip(e.dir) {
						x.giveUp(done)
						delete(pending, e)
					}
				}
			case <-ctx.Done():
				for _, done := range pending {
					x.giveUp(done)
				}
				return
			}
		}
	}
}

func (x *expiries) giveUp(done <-chan struct{}) {
	x.overdue.Add(1)
	go func() {
		<-done
		x.caughtUp.Store(new(time.Now()))
		x.overdue.Add(-1)
	}()
}

// walkWithin is how long after the kernel has followed a name its request may come.
const walkWithin = 200 * time.Millisecond

// doubted says whether a request may have come by a name whose change has returned on another host.
func (x *expiries) doubted() bool {
	if x.overdue.Load() > 0 {
		return true
	}
	at := x.caughtUp.Load()
	return at != nil && time.Since(*at) < walkWithin
}
