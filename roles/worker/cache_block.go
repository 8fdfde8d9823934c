package worker

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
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

// retained are the files of which the leader has blocks kept in the cache: programs have them open, and their under file system is about
// to lose them. The leader repeats its orders, so nothing of this outlives the process.
type retained struct {
	mu    sync.Mutex
	files map[int64]*retention
}

type retention struct {
	stop context.CancelFunc // nil: no order is being obeyed
	last *clusterpb.RetainedBlocks
	size int64 // bytes that it may pin
}

// begin notes an order. The context is nil if one about that file is being obeyed.
func (r *retained) begin(ctx context.Context, file int64) (context.Context, *retention) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.files == nil {
		r.files = make(map[int64]*retention)
	}
	one := cmp.Or(r.files[file], &retention{})
	if r.files[file] = one; one.stop != nil {
		return nil, nil
	}
	ctx, one.stop = context.WithCancel(ctx)
	return ctx, one
}

// admit decides whether a file may pin so many bytes of a cache. A third is left to writers: a mount publishes a file of that size in one step.
func (r *retained) admit(one *retention, size, cache int64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	left := cache - cache/3
	for _, other := range r.files {
		if other != one {
			left -= other.size
		}
	}
	if size > max(left, one.size) {
		return fmt.Errorf("removed files may take two thirds of its cache, and %d bytes of that are left: %w", max(left, 0), syscall.ENOSPC)
	}
	one.size = size
	return nil
}

func (r *retained) end(one *retention, outcome *clusterpb.RetainedBlocks) {
	r.mu.Lock()
	defer r.mu.Unlock()
	one.stop()
	if one.stop, one.last = nil, outcome; outcome.GetFailure() != "" {
		one.size = 0
	}
}

// forget stops the work for files, and says whether any was retained.
func (r *retained) forget(files ...int64) (was bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range files {
		if one := r.files[id]; one != nil {
			if was = true; one.stop != nil {
				one.stop()
			}
			delete(r.files, id)
		}
	}
	return was
}

func (r *retained) has(file int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.files[file] != nil
}

func (r *retained) report() (all []*clusterpb.RetainedBlocks) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, one := range r.files {
		if one.last != nil {
			all = append(all, one.last)
		}
	}
	return all
}

// retain obeys an order in the background.
func (w *Worker) retain(o *clusterpb.RetainOrder) {
	file := o.GetFileId()
	if len(o.GetBlocks()) == 0 {
		if w.retained.forget(file) {
			w.pin([]int64{file}, false)
		}
		return
	}
	ctx, one := w.retained.begin(w.ctx, file)
	if ctx == nil {
		return
	}
	w.wg.Go(func() {
		outcome := &clusterpb.RetainedBlocks{FileId: file, Blocks: o.GetBlocks()}
		if err := w.cacheAndPin(ctx, one, file, o.GetBlocks()); err != nil {
			w.pin([]int64{file}, false) // a part of it is of no use
			outcome.Failure = err.Error()
		}
		w.retained.end(one, outcome)
		w.reports.reportNow()
	})
}

func (w *Worker) cacheAndPin(ctx context.Context, one *retention, id int64, blocks []int64) error {
	w.pin([]int64{id}, true)
	x, err := w.fills.open(ctx, wire.BlockID(id, 0), true)
	if err != nil {
		return err
	}
	defer x.Cached.Release()
	size := x.Info.BlockSize
	var wanted, room int64
	for _, i := range blocks {
		wanted += min(size, x.Info.Length-i*size)
	}
	for _, t := range w.cache.Usage() {
		room += t.Quota
	}
	if err := w.retained.admit(one, wanted, room); err != nil {
		return err
	}
	blocks = slices.DeleteFunc(slices.Clone(blocks), func(i int64) bool {
		return w.cachedWritten(wire.BlockID(id, i)) == min(size, x.Info.Length-i*size)
	})
	for _, i := range blocks {
		for _, n := range []int64{1, min(size, x.Info.Length-i*size)} { // only what is cached can be pinned
			if err := w.fills.ensure(ctx, x, i*size, n, fill.Demand); err != nil {
				return err
			}
			w.cache.Pin(id, true)
		}
	}
	return ctx.Err()
}

// pin says whether what is cached of files must stay.
func (w *Worker) pin(files []int64, pinned bool) {
	for _, id := range files {
		w.cache.Pin(id, pinned)
		for _, block := range w.writtenBlocks.of(id) {
			w.cache.Pin(block, pinned)
		}
	}
}
