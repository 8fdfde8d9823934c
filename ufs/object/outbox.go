package object

import (
	"bytes"
	"context"
	"math/bits"
	"sync"

	"goosefs/internal/host/memory"
	"goosefs/ufs/link"
	"goosefs/ufs/object/store"
	"goosefs/ufs/uploads"
)

// readyBytes is how much is read and hashed ahead of the link's window.
const readyBytes = 32 << 20

// outbox holds the bodies of requests. It reads them only a little ahead of the link, so a slow line takes little memory however many
// files wait. A request takes its place here before its memory.
type outbox struct {
	awaited, pending, early *memory.Pool             // bytes whose request has not started, by how urgent they are
	buffers                 [bits.UintSize]sync.Pool // of *[]byte, by the logarithm of their capacity
}

func newOutbox() *outbox {
	return &outbox{awaited: memory.NewPool(readyBytes), pending: memory.NewPool(readyBytes), early: memory.NewPool(readyBytes)}
}

// buffer returns size bytes of any content.
func (o *outbox) buffer(size int) []byte {
	if b, found := o.buffers[bits.Len(uint(size))].Get().(*[]byte); found && cap(*b) >= size {
		return (*b)[:size]
	}
	return make([]byte, size)
}

// body is the bytes of a request and its repetitions.
type body struct {
	outbox  *outbox
	started func() // is called at each read

	mu   sync.RWMutex
	data []byte // nil: closed
}

// ReadAt implements [io.ReaderAt].
func (b *body) ReadAt(p []byte, off int64) (int, error) {
	b.started()
	b.mu.RLock()
	defer b.mu.RUnlock()
	return bytes.NewReader(b.data).ReadAt(p, off)
}

// close recycles the buffer. A transport that still reads for a request that has failed finds no more bytes.
func (b *body) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.outbox.buffers[bits.Len(uint(cap(b.data)))].Put(new(b.data))
	b.data = nil
}

// send calls do with data and its checksum, and takes the buffer over. started is called once the request has its place in the window.
func (o *outbox) send(data []byte, crc bool, started func(), do func(store.Payload) error) error {
	b := &body{outbox: o, data: data, started: sync.OnceFunc(started)}
	defer b.close()
	payload := withChecksum(data, crc)
	payload.Data = b
	return do(payload)
}

// readAndSend is send for bytes that are read when it is their turn.
func (o *outbox) readAndSend(ctx context.Context, size int64, read uploads.Read, crc bool, do func(store.Payload) error) error {
	ready := o.pending
	if uploads.IsAwaited(ctx) {
		ready = o.awaited
	} else if link.PriorityOf(ctx) == link.Bulk {
		ready = o.early
	}
	leave, err := ready.Acquire(ctx, size)
	if err != nil {
		return err
	}
	leave = sync.OnceFunc(leave)
	defer leave()
	if pool := memory.PoolOf(ctx); pool != nil {
		release, err := pool.Acquire(ctx, size)
		if err != nil {
			return err
		}
		defer release()
	}
	data := o.buffer(int(size))
	if err := read(data); err != nil {
		return err
	}
	return o.send(data, crc, leave, do)
}
