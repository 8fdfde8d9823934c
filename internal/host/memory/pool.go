package memory

import (
	"context"

	"golang.org/x/sync/semaphore"
)

// Pool is a budget that consumers wait for, in order of arrival. A consumer must not wait while it holds a part of it.
type Pool struct {
	size int64
	free *semaphore.Weighted
}

// NewPool returns a pool of size bytes.
func NewPool(size int64) *Pool { return &Pool{size, semaphore.NewWeighted(size)} }

// Acquire waits for n bytes. A consumer that needs more than the pool has runs alone.
func (p *Pool) Acquire(ctx context.Context, n int64) (release func(), err error) {
	n = clamp(n, 0, p.size)
	if err := p.free.Acquire(ctx, n); err != nil {
		return nil, err
	}
	return func() { p.free.Release(n) }, nil
}

// TryAcquire takes n bytes if nobody has to wait for that. It returns nil otherwise, and for a nil pool.
func (p *Pool) TryAcquire(n int64) (release func()) {
	if p == nil || !p.free.TryAcquire(n) {
		return nil
	}
	return func() { p.free.Release(n) }
}

type poolKey struct{}

// WithPool returns a context whose calls take their buffers from a pool.
func WithPool(ctx context.Context, p *Pool) context.Context {
	return context.WithValue(ctx, poolKey{}, p)
}

// PoolOf returns what [WithPool] has set, or nil.
func PoolOf(ctx context.Context) *Pool {
	p, _ := ctx.Value(poolKey{}).(*Pool)
	return p
}
