package worker

import (
	"context"
	"fmt"
	"io/fs"
	"syscall"
	"time"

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
