package object

import (
	"context"
	"sync"

	"goosefs/internal/host/memory"
)

// reservedParts is how many parts of an upload may be on their way without further memory.
const reservedParts = 4

// partSlots bounds the parts of one upload that are in memory. A part takes a slot when it is full. Once the link has started its request,
// it moves to the process's pool if that has room, and frees the slot. So the link's window decides how many are in flight.
type partSlots struct {
	taken chan struct{}
	pool  *memory.Pool // nil: parts keep their slots
}

// newPartSlots returns the slots of an upload. limit is the user's, or 0.
func newPartSlots(ctx context.Context, limit int) partSlots {
	if limit > 0 {
		return partSlots{taken: make(chan struct{}, limit)}
	}
	return partSlots{taken: make(chan struct{}, reservedParts), pool: memory.PoolOf(ctx)}
}

// take waits for a slot. started may be called at any time, and end is called once.
func (s partSlots) take(ctx context.Context, size int64) (started, end func(), err error) {
	select {
	case s.taken <- struct{}{}:
	case <-ctx.Done():
		return nil, nil, context.Cause(ctx)
	}
	var moved sync.Once
	release := func() { <-s.taken }
	started = func() {
		moved.Do(func() {
			if pooled := s.pool.TryAcquire(size); pooled != nil {
				release()
				release = pooled
			}
		})
	}
	return started, func() { moved.Do(func() {}); release() }, nil
}
