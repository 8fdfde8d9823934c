package worker

import (
	"context"
	"fmt"
	"io/fs"
	"math"
	"syscall"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/worker/fill"
)

const (
	prefetchLargest  = 16 << 20 // bytes; a larger file is skipped
	prefetchFailures = 4        // files of one call; then it fails
)

// prefetchService caches small files that a mount expects to be read.
type prefetchService struct {
	clusterpb.UnimplementedPrefetchServer
	worker *Worker
}

// PrefetchFiles caches the files, in their order.
func (s *prefetchService) PrefetchFiles(ctx context.Context, req *clusterpb.FileIDs) (*clusterpb.FilesPrefetched, error) {
	if len(req.GetIds()) > wire.MaxPrefetch {
		return nil, &fs.PathError{Op: "prefetch", Path: fmt.Sprint(len(req.GetIds()), " files"), Err: syscall.EINVAL}
	}
	epoch := s.worker.sources.epoch()
	sources, err := s.sourcesOf(ctx, req.GetIds(), epoch)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var queued []func() error
	for _, src := range sources {
		if !src.patched() && src.GetLength() <= prefetchLargest {
			queued = append(queued, s.queue(ctx, src))
		}
	}
	failures := 0
	for _, await := range queued {
		if err := await(); err != nil && errnoOf(err) != syscall.ESTALE { // a reader of the file will hear why
			if failures++; failures == prefetchFailures {
				stop(err)
			}
		}
	}
	return &clusterpb.FilesPrefetched{}, context.Cause(ctx)
}

// sourcesOf finds where those of the files come from that are not cached, with one call to the masters.
func (s *prefetchService) sourcesOf(ctx context.Context, ids []int64, epoch int) (sources []*source, err error) {
	w := s.worker
	var missing []int64
	for _, id := range ids {
		if info, known := w.cache.Info(id); !known || w.cache.CachedBytes(id) < info.Length {
			missing = append(missing, id)
		}
	}
	if len(missing) == 0 {
		return nil, nil
	}
	found, err := w.masters.FindSources(ctx, missing)
	if err != nil {
		return nil, err
	}
	for _, reply := range found {
		src, err := w.sources.learn(reply, time.Now(), epoch)
		if err != nil {
			return nil, err
		}
		sources = append(sources, src)
	}
	return sources, nil
}

func (s *prefetchService) queue(ctx context.Context, src *source) (await func() error) {
	x, err := s.worker.fills.open(ctx, src.GetFileId(), true)
	if err != nil {
		return func() error { return err }
	}
	stored := func() error { return fill.ErrNotStored }
	if !s.worker.fills.Refusing() {
		stored = s.worker.fills.Queue(ctx, &x.File, 0, x.Info.Length, fill.Prefetch)
	}
	return func() error {
		defer x.Cached.Release()
		return x.explain(stored())
	}
}

// completeShare is the largest part of a cache directory that a file may take which is completed for later readers.
const completeShare = 0.25

// hintService passes what readers expect on to the scheduler.
type hintService struct {
	clusterpb.UnimplementedHintsServer
	worker *Worker
}

// Hint implements [clusterpb.HintsServer].
func (s hintService) Hint(ctx context.Context, req *clusterpb.ReadHint) (*clusterpb.HintReply, error) {
	w, id := s.worker, wire.FileID(req.GetBlockId())
	switch {
	case len(req.GetRanges()) > wire.MaxHintRanges || req.GetPosition() < 0:
		return nil, invalid(req.GetBlockId())
	case req.GetKind() == clusterpb.ReadHint_CLOSED:
		w.counts.wasted.Add(w.fills.Release(id))
		return &clusterpb.HintReply{}, nil
	case req.GetKind() == clusterpb.ReadHint_COMPLETE:
		return &clusterpb.HintReply{}, w.complete(ctx, id)
	}
	hint, end := fill.Hint{Position: req.GetPosition(), Whole: req.GetKind() == clusterpb.ReadHint_WHOLE}, req.GetPosition()
	for _, r := range req.GetRanges() {
		if r.GetOffset() < end || r.GetLength() <= 0 || r.GetLength() > math.MaxInt64-r.GetOffset() {
			return nil, invalid(req.GetBlockId())
		}
		if end = r.GetOffset() + r.GetLength(); !w.holds(wire.BlockID(id, r.GetBlock())) {
			hint.Ranges = append(hint.Ranges, blockcache.Range{Off: r.GetOffset(), Len: r.GetLength()})
		}
	}
	if len(hint.Ranges) == 0 {
		return &clusterpb.HintReply{Reached: end}, nil
	}
	x, err := w.fills.open(ctx, req.GetBlockId(), true)
	if err != nil {
		return nil, err
	}
	defer x.Cached.Release()
	if req.GetNear() {
		if err := w.fills.allowNear(ctx, x, hint.Ranges...); err != nil {
			return nil, err
		}
	}
	reached, reserved, err := w.fills.Speculate(ctx, &x.File, hint)
	if ctx.Err() != nil { // the reader's last hint may have overtaken this one
		w.fills.Release(id)
	}
	return &clusterpb.HintReply{Reached: reached, Reserved: reserved}, err
}

// complete starts to fetch the rest of a file whose reader has left, so that programs on this host can open it directly.
func (w *Worker) complete(ctx context.Context, id int64) error {
	w.fills.Release(id)
	if _, whole := w.oneBlock(id); whole {
		return nil
	}
	x, err := w.fills.open(ctx, id, true)
	if err != nil {
		return err
	}
	defer x.Cached.Release()
	gaps := x.Cached.Missing(0, x.Info.Length)
	if len(gaps) == 0 || x.Cached.Share() > completeShare || x.Cached.Evicted(gaps[0].Off) { // what has just been evicted would be again
		return nil
	}
	if err := w.fills.allowNear(ctx, x, gaps...); err != nil {
		return err
	}
	_, _, err = w.fills.Speculate(ctx, &x.File, fill.Hint{Ranges: gaps, Whole: true})
	w.fills.Consume(id, 0, x.Info.Length) // no reader waits for it
	return err
}

// readAhead is for official clients and the Hadoop jar, which send no hints but ask for readahead with each read.
func (f *fetcher) readAhead(ctx context.Context, x *file, off, asked int64) {
	const factor, limit = 4, 16 << 20
	n := min(factor*min(asked, limit), x.Info.Length-off)
	if src := f.sources.peek(x.Info.ID); src != nil && x.Store && n > 0 {
		n = src.reach(f.self, f.node, x.Near && x.Cached.HasNearRoom(), off, n)
		_, _, _ = f.Speculate(ctx, &x.File, fill.Hint{Position: off, Ranges: []blockcache.Range{{Off: off, Len: n}}}) // a read will find what is wrong
	}
}

// NoteUses ranks files as read.
func (s *prefetchService) NoteUses(_ context.Context, req *clusterpb.FileIDs) (*clusterpb.UsesNoted, error) {
	if len(req.GetIds()) > wire.MaxUses {
		return nil, &fs.PathError{Op: "note uses", Path: fmt.Sprint(len(req.GetIds()), " files"), Err: syscall.EINVAL}
	}
	for _, id := range req.GetIds() {
		s.worker.cache.Used(id)
		for _, block := range s.worker.writtenBlocks.of(id) {
			s.worker.cache.Used(block)
		}
	}
	return &clusterpb.UsesNoted{}, nil
}
