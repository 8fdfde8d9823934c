package worker

import (
	"cmp"
	"context"
	"errors"
	"os"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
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
	id := w.cachedAs(req.GetFileId())
	if id == req.GetFileId() && len(w.writtenBlocks.of(id)) > 0 {
		return &clusterpb.HandoutReply{Refused: "a client wrote the file, so each of its blocks is a separate file in the cache"}, nil
	}
	ctx, cancel := context.WithTimeout(w.ctx, rangeTimeout)
	defer cancel()
	reply, f, err := w.openRange(ctx, id, req)
	switch {
	case err == nil:
	case errors.Is(err, blockcache.ErrMiss):
		return &clusterpb.HandoutReply{Partial: true}, nil
	case errors.Is(err, context.DeadlineExceeded):
		return &clusterpb.HandoutReply{Later: true}, nil
	default:
		return &clusterpb.HandoutReply{Refused: err.Error(), Held: err == blockcache.ErrTooMany || err == blockcache.ErrUntrusted}, nil
	}
	if f != nil {
		w.counts.shortCircuits.Add(1)
	}
	return reply, f
}

// openRange answers from the cached file with an id.
func (w *Worker) openRange(ctx context.Context, id int64, req *clusterpb.HandoutRequest) (_ *clusterpb.HandoutReply, _ *os.File, err error) {
	var x *file
	if id != req.GetFileId() {
		x = w.fills.openCached(id)
	} else if w.cache.Has(id) {
		x, err = w.fills.open(ctx, id, true)
	}
	if x == nil {
		return nil, nil, cmp.Or(err, blockcache.ErrMiss)
	}
	defer x.Cached.Release()
	off, n := req.GetOffset(), req.GetLength()
	if off < 0 || off >= x.Info.Length || n > x.Info.Length-off {
		return nil, nil, outside(req.GetFileId())
	}
	packs := req.GetReadsPacks() && id == req.GetFileId() && x.Cached.Packs()
	for {
		if packs {
			if id := x.Cached.Packed(); id != 0 {
				return &clusterpb.HandoutReply{Pack: uint64(id)}, nil, nil
			}
		}
		r, err := x.Cached.OpenSharedRange(off, min(n, rangeReady)+rangeReady, blockcache.SharedID(req.GetLent()), req.GetVerifies())
		if err == blockcache.ErrUnverified && ctx.Err() == nil {
			w.verify(x, off, n)
			continue
		}
		w.fills.Consume(x.Info.ID, off, r.Ready)
		return &clusterpb.HandoutReply{Here: r.File != nil, Ready: r.Ready, Lent: uint64(r.ID), Checksums: r.Sums}, r.File, err
	}
}

// verify reads cached bytes. The cache drops damaged ones, and the next check finds them missing.
func (w *Worker) verify(x *file, off, n int64) {
	off -= off % chunk
	buf := w.frames.Get(int(min(n, wire.MaxFrame, x.Info.Length-off)))
	defer w.frames.Put(buf)
	_, _ = x.Cached.ReadAt(*buf, off)
}
