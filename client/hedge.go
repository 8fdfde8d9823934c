package client

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/wire"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
)

// hedgeWorkers is how many other workers one late read is sent to, one after the other.
const hedgeWorkers = 2

// errOvertaken is why a read of a worker was given up.
var errOvertaken = errors.New("the worker was silent, and another one answered")

// hedgedRead is a read from one worker that is also sent to another one if the first is silent for [Config.HedgeAfter]. A worker that waits
// for its source is not silent: it sends an empty message every second.
//
// The second worker is asked for the next frame only, into a buffer of its own. The first read goes on until that has come, so a
// second worker that cannot help costs nothing. Only the goroutine of the first read touches the receiver.
type hedgedRead struct {
	receiver
	after time.Duration
	late  *time.Timer
	left  atomic.Int64 // bytes that the receiver misses

	mu    sync.Mutex // held while the second worker is asked
	ended bool
	spare []byte // from the second worker
	from  int64  // what the receiver missed when spare was asked for
}

// receive implements [receiver].
func (h *hedgedRead) receive(data mem.BufferSlice, skip int) {
	h.receiver.receive(data, skip)
	h.left.Store(int64(h.missing()))
	h.late.Reset(h.after)
}

// fetchHedged is [File.fetchFrom] of the bytes that to misses before end, which counts within the block. It fails with [errOvertaken]
// if the read is to go on at another worker.
func (x *File) fetchHedged(ctx context.Context, conn *grpc.ClientConn, block Block, end int64, to receiver, how pattern) error {
	f, off, began := x.fs, end-int64(to.missing()), time.Now()
	if _, passes := to.(flusher); passes || f.cfg.HedgeAfter < 0 || addressOf(conn) == f.masters.leader() {
		return x.fetchFrom(ctx, conn, block.ID, off, to, how)
	}
	ctx, cancel := context.WithCancel(ctx)
	h := &hedgedRead{receiver: to, after: f.cfg.HedgeAfter}
	h.left.Store(end - off)
	h.late = time.AfterFunc(h.after, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		left := h.left.Load()
		if h.ended || left == 0 {
			return
		}
		spare := x.fetchSpare(ctx, addressOf(conn), block, end-left, min(left, wire.MaxFrame), how)
		if spare != nil && h.left.Load() == left {
			h.spare, h.from, h.ended = spare, left, true
			cancel()
		}
	})
	err := x.fetchFrom(ctx, conn, block.ID, off, h, how)
	h.late.Stop()
	cancel()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ended = true
	if err == nil {
		f.workers.suspects.noteRead(addressOf(conn), time.Since(began))
	}
	if err == nil || h.spare == nil {
		return err
	}
	if skip := int(h.from) - to.missing(); skip < len(h.spare) {
		to.receive(mem.BufferSlice{mem.SliceBuffer(h.spare)}, skip)
	}
	f.cfg.Log.Debug("another worker answered a late read", "worker", addressOf(conn), "path", x.info.Path)
	if to.missing() > 0 {
		return errOvertaken
	}
	f.workers.suspects.add(addressOf(conn))
	return nil
}

// fetchSpare reads n bytes from off in a block from another worker than the late one. It returns nil if none gives them.
func (x *File) fetchSpare(ctx context.Context, late string, block Block, off, n int64, how pattern) []byte {
	w, asked := x.fs.workers, 0
	for at := range w.candidatesFor(ctx, block.Locations, block.ID) {
		if at.address() == late {
			continue
		}
		conn, err := w.conn(at)
		if err != nil || asked == hedgeWorkers || ctx.Err() != nil {
			break
		}
		asked++
		spare := make([]byte, n)
		patience := max(2*x.fs.cfg.HedgeAfter, defaultHedgeAfter)
		if x.fs.receive(ctx, conn, x.request(block.ID, off, n, how), &readBuffer{spare}, patience) == nil {
			return spare
		}
	}
	return nil
}
