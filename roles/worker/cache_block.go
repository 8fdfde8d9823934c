package worker

import (
	"context"
	"fmt"
	"io/fs"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/roles/worker/fill"

	"google.golang.org/protobuf/proto"
)

// asyncWaiting is how many calls to cache something in the background may be under way.
const asyncWaiting = 64

// load returns the range that a call to cache a block names. A length of 0 means to the end of the block.
func (s *blockService) load(ctx context.Context, block, off, n int64) (span, error) {
	if n < 0 {
		return span{}, invalid(block)
	}
	if n == 0 {
		n = -1
	}
	return s.span(ctx, block, off, n, true)
}

// holds reports whether a block that a client wrote is completely cached.
func (w *Worker) holds(block int64) bool {
	info, known := w.cache.Info(block)
	return known && isBlock(block) && w.cache.CachedBytes(block) == info.Length
}

// SyncCache fetches a range of a block and returns when it is here, and the masters have been told.
func (s *blockService) SyncCache(ctx context.Context, req *pb.SyncCacheRequest) (*pb.SyncCacheResponse, error) {
	if s.holds(req.GetBlockId()) {
		return &pb.SyncCacheResponse{Result: proto.Bool(true)}, nil
	}
	at, err := s.load(ctx, req.GetBlockId(), req.GetOffset(), req.GetLength())
	if err != nil {
		return nil, err
	}
	defer at.Cached.Release()
	at.Cached.Want(at.off, at.n)
	if err := s.fills.ensure(ctx, at.file, at.off, at.n, fill.Load); err != nil {
		return nil, err
	}
	s.reports.flush(ctx)
	return &pb.SyncCacheResponse{Result: proto.Bool(true)}, nil
}

// AsyncCache fetches a range of a block in the background. Official clients name the worker that they read it from, if that is
// another one.
func (s *blockService) AsyncCache(ctx context.Context, req *pb.AsyncCacheRequest) (*pb.AsyncCacheResponse, error) {
	if s.holds(req.GetBlockId()) {
		return &pb.AsyncCacheResponse{}, nil
	}
	if !s.async.TryAcquire(1) {
		return nil, &fs.PathError{Op: "cache", Path: "this worker", Err: syscall.EBUSY}
	}
	at, err := s.load(ctx, req.GetBlockId(), req.GetOffset(), req.GetLength())
	if err != nil {
		s.async.Release(1)
		return nil, err
	}
	at.Near = req.GetSourceHost() != "" && wire.HostPort(req.GetSourceHost(), int(req.GetSourcePort())) != s.address()
	if req.GetSourceHost() == "" { // a mount expects all of it to be read; official clients ask for whatever they have read of
		at.Cached.Want(at.off, at.n)
	}
	go func() {
		defer s.async.Release(1)
		defer at.Cached.Release()
		if err := s.fills.ensure(s.ctx, at.file, at.off, at.n, fill.Load); err != nil {
			s.log.Warn("cannot cache a block", "file", at.Info.ID, "err", err)
		}
		s.reports.reportNow()
	}()
	return &pb.AsyncCacheResponse{}, nil
}

// RemoveBlock drops a block from the cache, unless it is nowhere else.
func (s *blockService) RemoveBlock(_ context.Context, req *pb.RemoveBlockRequest) (*pb.RemoveBlockResponse, error) {
	if block := req.GetBlockId(); s.cache.Kept(block) {
		return nil, writeErrorf(fmt.Sprint("block ", block), syscall.EBUSY, "block %d is the only copy: remove or persist its file", block)
	}
	s.cache.DropBlock(req.GetBlockId(), 0)
	s.cache.DropBlock(wire.FileID(req.GetBlockId()), wire.BlockIndex(req.GetBlockId()))
	s.reports.reportNow()
	return &pb.RemoveBlockResponse{}, nil
}

// CheckBlocks tells how many bytes of each block are cached. Blocks of which none is are left out.
func (s *blockService) CheckBlocks(_ context.Context, req *pb.CheckBlocksRequest) (*pb.CheckBlocksResponse, error) {
	cached := make(map[int64]int64)
	for _, block := range req.GetBlockIds() {
		if n := s.cached(block); n > 0 {
			cached[block] = n
		}
	}
	return &pb.CheckBlocksResponse{BlockCachedBytes: cached}, nil
}

// cached is how many bytes of a block are cached.
func (w *Worker) cached(block int64) int64 { return max(w.cachedWritten(block), w.cachedOfFile(block)) }

// cachedWritten is how many bytes of a block are cached that a client wrote.
func (w *Worker) cachedWritten(block int64) int64 {
	if block <= 0 || !isBlock(block) {
		return 0
	}
	return w.cache.CachedBytes(block)
}

// cachedOfFile is how many bytes of a block are cached that were fetched.
func (w *Worker) cachedOfFile(block int64) int64 {
	x, index := w.fills.openCached(wire.FileID(block)), wire.BlockIndex(block)
	if x == nil {
		return 0
	}
	defer x.Cached.Release()
	if index > (x.Info.Length-1)/x.Info.BlockSize {
		return 0
	}
	length := min(x.Info.BlockSize, x.Info.Length-index*x.Info.BlockSize)
	for _, gap := range x.Cached.Missing(index*x.Info.BlockSize, length) {
		length -= gap.Len
	}
	return length
}

// FreeWorker drops all that is cached and can be had again.
func (s *blockService) FreeWorker(context.Context, *pb.FreeWorkerRequest) (*pb.FreeWorkerResponse, error) {
	for b := range s.cache.Blocks() {
		if !s.cache.Kept(b.FileID) {
			s.cache.Drop(b.FileID)
		}
	}
	s.reports.reportNow()
	return &pb.FreeWorkerResponse{}, nil
}

// ClearMetrics has the counters that the masters are told begin at 0 again.
func (s *blockService) ClearMetrics(context.Context, *pb.ClearMetricsRequest) (*pb.ClearMetricsResponse, error) {
	s.counts.clear()
	s.reports.reportNow()
	return &pb.ClearMetricsResponse{}, nil
}
