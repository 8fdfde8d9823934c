package lane

import (
	"runtime"
	"testing"

	"goosefs/test/wait"

	"google.golang.org/grpc/mem"
)

// The more bytes clients do not take, the smaller are the frames; what comes back, or is lost, counts no more.
func TestFrameBuffers(t *testing.T) {
	b := NewBuffers(32 << 20)
	type lent struct {
		buf  *[]byte
		pool mem.BufferPool
	}
	var taken []lent
	for held := 0; held < 40<<20; {
		buf, pool := b.Lend(1 << 30)
		want := 64 << 10
		switch {
		case held < 16<<20:
			want = 1 << 20
		case held < 24<<20:
			want = 256 << 10
		}
		if len(*buf) != want {
			t.Fatalf("%d bytes are held, and the next frame has %d", held, len(*buf))
		}
		taken = append(taken, lent{buf, pool})
		held += cap(*buf)
	}
	if buf, pool := b.Lend(100); len(*buf) != 100 || pool != mem.BufferPool(b) {
		t.Errorf("a small one: %d bytes", len(*buf))
	}
	for _, l := range taken[:100] {
		*l.buf = (*l.buf)[:7] // a frame may be shorter than its buffer
		l.pool.Put(l.buf)
	}
	taken = nil // gRPC drops the others
	wait.Until(t, "all buffers are freed", func() bool { runtime.GC(); return b.held.Load() == 0 })
}
