package worker

import (
	"context"
	"errors"
	"os"
	"time"

	"goosefs/blockcache"
	"goosefs/wire"
	"goosefs/wire/clusterpb"
)

const (
	// rangeTimeout is how long a request waits for data. Then the reply is that the data is not here yet.
	rangeTimeout = time.Second
	// rangeReady is how many bytes after the requested range the reply also reports as ready, if they are.
	rangeReady = 16 << 20
)

// openRange fetches the missing bytes of a range and returns a descriptor that has them, or names their pack. If it refuses, the
// client reads over the network instead and gets the reason from there.
func (h *shortCircuit) openRange(req *clusterpb.HandoutRequest) (*clusterpb.HandoutReply, *os.File) {
	w := h.worker
	if req.GetWorker() != w.address() {
		return &clusterpb.HandoutReply{Refused: "another worker listens on the socket"}, nil
	}
	if len(w.writtenBlocks.of(req.GetFileId())) > 0 {
		return &clusterpb.HandoutReply{Refused: "a client wrote the file, so each of its blocks is a separate file in the cache"}, nil
	}
	ctx, cancel := context.WithTimeout(w.ctx, rangeTimeout)
	defer cancel()
	reply, f, err := w.openRange(ctx, req)
	switch {
	case err == nil:
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, blockcache.ErrMiss):
		return &clusterpb.HandoutReply{Later: true}, nil
	default:
		return &clusterpb.HandoutReply{Refused: err.Error(), Held: errors.Is(err, blockcache.ErrTooMany)}, nil
	}
	if f != nil {
		w.counts.shortCircuits.Add(1)
	}
	return reply, f
}

func (w *Worker) openRange(ctx context.Context, req *clusterpb.HandoutRequest) (*clusterpb.HandoutReply, *os.File, error) {
	x, err := w.open(ctx, req.GetFileId(), true)
	if err != nil {
		return nil, nil, err
	}
	defer x.cached.Release()
	off, n, ahead := req.GetOffset(), req.GetLength(), req.GetAhead()
	if off < 0 || off >= x.info.Length || n > x.info.Length-off || ahead < 0 {
		return nil, nil, outside(req.GetFileId())
	}
	packs := req.GetReadsPacks() && x.cached.Packs()
	x.near = req.GetNear()
	x.copies = x.near && x.cached.HasNearRoom()
	if x.near && len(x.cached.Missing(off, n)) > 0 {
		src, err := w.fills.sourceOf(ctx, x)
		if err != nil {
			return nil, nil, err
		}
		if src.reach(w.ID(), w.options.Node, x.copies, off, n) < n {
			return nil, nil, errNotNear
		}
	}
	fetched := n
	if packs && off == 0 && !w.cache.Has(x.info.ID) {
		fetched = x.info.Length // only what comes at once is packed
	}
	err = w.fills.fetchRange(ctx, x, off, fetched, min(ahead, aheadMost, x.info.Length-off-fetched))
	if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return nil, nil, err
	}
	for {
		if packs {
			if id := x.cached.Packed(); id != 0 {
				return &clusterpb.HandoutReply{Pack: uint64(id)}, nil, nil
			}
		}
		ready, f, lent, err := x.cached.OpenSharedRange(off, n+rangeReady, blockcache.SharedID(req.GetLent()))
		if err == blockcache.ErrUnverified && ctx.Err() == nil {
			w.verify(x, off, n)
			continue
		}
		return &clusterpb.HandoutReply{Here: f != nil, Ready: ready, Lent: uint64(lent)}, f, err
	}
}

// verify reads cached bytes. The cache drops damaged ones, and the next check finds them missing.
func (w *Worker) verify(x *file, off, n int64) {
	off -= off % chunk
	buf := w.frames.Get(int(min(n, wire.MaxFrame, x.info.Length-off)))
	defer w.frames.Put(buf)
	_, _ = x.cached.ReadAt(*buf, off)
}
