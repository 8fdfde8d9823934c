package client

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/client/reader"
	"goosefs/internal/wire"

	"google.golang.org/grpc"
)

const (
	hedgeWorkers = 2                // other workers that one late read is sent to, one after the other
	hedgeBudget  = 16               // hedges of reads from workers that are only busy
	hedgePeriod  = 20 * time.Second // of that budget: by then a worker has taken a hung disk out of service
	standInFor   = 30 * time.Second // how long a suspect may just be restarting
)

// errOvertaken is why a read of a worker was given up.
var errOvertaken = errors.New("the worker was silent, and another one answered")

// hedgedRead is a read from one worker that is also sent to another one if the first is silent for [Config.HedgeAfter]. A worker that waits
// for its source is not silent: it sends an empty message every second. One that still answers a ping or other reads is busy, or waits for a disk:
// it becomes no suspect, and its reads are hedged only within a budget. No hedge is cached.
//
// The second worker is asked for the next frame only, into a buffer of its own. The first read goes on until that has come, so a
// second worker that cannot help costs nothing. Only the goroutine of the first read touches the sink.
type hedgedRead struct {
	reader.Sink
	after time.Duration
	late  *time.Timer
	left  atomic.Int64 // bytes that the sink misses

	mu    sync.Mutex // held while the second worker is asked
	spare []byte     // from the second worker
	from  int64      // what the sink missed when spare was asked for
}

// Fill implements [reader.Sink].
func (h *hedgedRead) Fill(r io.Reader, n int) error {
	err := h.Sink.Fill(r, n)
	h.left.Store(int64(h.Missing()))
	h.late.Reset(h.after)
	return err
}

// mayHedge takes one hedge from the budget.
func (w *workers) mayHedge() bool {
	if !w.hedges.TryAcquire(1) {
		return false
	}
	time.AfterFunc(hedgePeriod, func() { w.hedges.Release(1) })
	return true
}

// standsIn reports whether a worker is asked in the place of a block's owner that may be back at once. It then makes no second copy.
func (w *workers) standsIn(address string, block Block) bool {
	if len(block.Locations) == 0 || block.Locations[0].address() == address {
		return false
	}
	if slices.ContainsFunc(block.Locations, func(l Location) bool { return l.Cached() && l.address() == address }) {
		return false
	}
	age, suspect := w.suspects.age(block.Locations[0].address())
	return suspect && age < standInFor || !w.failedLately(block.Locations[0])
}

// fetchHedged asks one worker for the bytes that to misses before end, which counts within the block. It fails with [errOvertaken]
// if the read is to go on at another worker.
func (x *File) fetchHedged(ctx context.Context, conn *grpc.ClientConn, block Block, end int64, to reader.Sink) error {
	f, address, n, began := x.fs, addressOf(conn), int64(to.Missing()), time.Now()
	req := x.request(block.ID, end-n, n, !f.workers.standsIn(address, block))
	if f.cfg.HedgeAfter < 0 || address == f.masters.leader() {
		return f.receive(ctx, conn, req, to, f.cfg.StreamTimeout)
	}
	ctx, cancel := context.WithCancel(ctx)
	h := &hedgedRead{Sink: to, after: f.cfg.HedgeAfter * 3 / 4} // the rest is for the ping
	h.left.Store(n)
	h.mu.Lock()
	h.late = time.AfterFunc(h.after, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		left := h.left.Load()
		if left == 0 || ctx.Err() != nil {
			return
		}
		ping, stop := context.WithTimeout(ctx, f.cfg.HedgeAfter/4)
		defer stop()
		_, busy := f.workers.suspects.ping(ping, address, 0)
		busy = busy || f.workers.suspects.answeredWithin(address, f.cfg.HedgeAfter/2)
		if h.left.Load() != left || busy && !f.workers.mayHedge() {
			h.late.Reset(h.after)
			return
		}
		if spare := x.fetchSpare(ctx, address, block, end-left, min(left, wire.MaxFrame)); spare != nil && h.left.Load() == left {
			if h.spare, h.from = spare, left; !busy && !f.workers.suspects.answeredWithin(address, f.cfg.HedgeAfter/2) {
				f.workers.suspects.add(address)
			}
			cancel()
		}
	})
	h.mu.Unlock()
	err := f.receive(ctx, conn, req, h, f.cfg.StreamTimeout)
	cancel()
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.late.Stop(); err == nil {
		f.workers.suspects.noteRead(address, time.Since(began))
		f.workers.suspects.noteAnswer(address)
	}
	if err == nil || h.spare == nil {
		return err
	}
	f.cfg.Log.Debug("another worker answered a late read", "worker", address, "path", x.info.Path)
	rest := h.spare[min(int(h.from)-to.Missing(), len(h.spare)):]
	if err := to.Fill(bytes.NewReader(rest), len(rest)); err != nil || to.Missing() == 0 {
		return err
	}
	return errOvertaken
}

// fetchSpare reads n bytes from off in a block from another worker than the late one. It returns nil if none gives them.
func (x *File) fetchSpare(ctx context.Context, late string, block Block, off, n int64) []byte {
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
		if x.fs.receive(ctx, conn, x.request(block.ID, off, n, false), new(reader.Slice(spare)), patience) == nil {
			return spare
		}
	}
	return nil
}
