package lane

import (
	"runtime"
	"sync/atomic"

	"goosefs/internal/wire"

	"google.golang.org/grpc/mem"
)

// Buffers are the buffers of frames, and how many bytes of them streams hold: gRPC has those until the client takes them,
// which may be never, and after the call's handler has returned.
type Buffers struct {
	mem.BufferPool
	budget int64
	held   atomic.Int64 // of buffers that are large enough to matter
}

// NewBuffers returns an empty pool whose frames shrink as streams come to hold budget bytes.
func NewBuffers(budget int64) *Buffers {
	return &Buffers{BufferPool: new(wire.Buffers), budget: budget}
}

// Lend gives a buffer for the next frame of a stream, of n bytes at most, and the pool that it is to go back to. gRPC does not
// give back all buffers of a client that leaves: those are held no more when they are garbage.
func (b *Buffers) Lend(n int64) (*[]byte, mem.BufferPool) {
	buf := b.Get(int(min(n, frameMost(b.held.Load(), b.budget))))
	if cap(*buf) < smallestCounted {
		return buf, b
	}
	l := &lease{BufferPool: b.BufferPool, held: &b.held}
	l.held.Add(int64(cap(*buf)))
	l.lost = runtime.AddCleanup(l, func(n int64) { b.held.Add(-n) }, int64(cap(*buf)))
	return buf, l
}

const smallestCounted = 64 << 10

// lease is the pool of one buffer that is held.
type lease struct {
	mem.BufferPool
	held *atomic.Int64
	lost runtime.Cleanup
}

// Put implements [mem.BufferPool].
func (l *lease) Put(buf *[]byte) {
	l.lost.Stop()
	l.held.Add(-int64(cap(*buf)))
	l.BufferPool.Put(buf)
}

// frameMost has frames be smaller while many bytes of them are held: a stream gets on with one whose client takes it, and one whose
// client does not take it holds two or three for as long as it likes.
func frameMost(held, budget int64) int64 {
	switch {
	case held < budget/2:
		return wire.MaxFrame
	case held < budget/4*3:
		return wire.MaxFrame / 4
	}
	return wire.MaxFrame / 16
}
