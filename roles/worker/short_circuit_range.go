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
	// rangeTimeout is how long a request may wait for the masters, or for the verification of cached bytes.
	rangeTimeout = time.Second
	// rangeReady is how many bytes after the requested range the reply also reports as ready, if they are.
	rangeReady = 16 << 20
)

// openRange returns a descriptor that has a cached range, or names its pack. It fetches nothing. If it refuses,
// the client reads from a stream instead and gets the reason from there.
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
	case errors.Is(err, blockcache.ErrMiss):
		return &clusterpb.HandoutReply{Partial: true}, nil
	case errors.Is(err, context.DeadlineExceeded):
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
	if !w.cache.Has(req.GetFileId()) {
		return nil, nil, blockcache.ErrMiss
	}
	x, err := w.fills.open(ctx, req.GetFileId(), true)
	if err != nil {
		return nil, nil, err
	}
	defer x.Cached.Release()
	off, n := req.GetOffset(), req.GetLength()
	if off < 0 || off >= x.Info.Length || n > x.Info.Length-off {
		return nil, nil, outside(req.GetFileId())
	}
	packs := req.GetReadsPacks() && x.Cached.Packs()
	for {
		if packs {
			if id := x.Cached.Packed(); id != 0 {
				return &clusterpb.HandoutReply{Pack: uint64(id)}, nil, nil
			}
		}
		ready, f, lent, err := x.Cached.OpenSharedRange(off, n+rangeReady, blockcache.SharedID(req.GetLent()))
		if err == blockcache.ErrUnverified && ctx.Err() == nil {
			w.verify(x, off, n)
			continue
		}
		w.fills.Consume(x.Info.ID, off, ready)
		return &clusterpb.HandoutReply{Here: f != nil, Ready: ready, Lent: uint64(lent)}, f, err
	}
}

// verify reads cached bytes. The cache drops damaged ones, and the next check finds them missing.
func (w *Worker) verify(x *file, off, n int64) {
	off -= off % chunk
	buf := w.frames.Get(int(min(n, wire.MaxFrame, x.Info.Length-off)))
	defer w.frames.Put(buf)
	_, _ = x.Cached.ReadAt(*buf, off)
}
