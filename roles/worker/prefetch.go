package worker

import (
	"context"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/wire"
	"goosefs/wire/clusterpb"

	"golang.org/x/sync/errgroup"
)

const (
	prefetchAtOnce   = 96                    // files of one mount: with its readers' they fit into the pool of idle connections
	prefetchLargest  = 16 << 20              // bytes; a larger file is skipped
	prefetchFailures = 4                     // files of one call; then it fails
	prefetchLook     = 10 * time.Millisecond // between two looks at whether the limits of a mount leave room
)

// prefetchService caches small files that a mount expects to be read. A file that waits for its turn here has no flight yet, so a
// reader who comes first fetches it at once.
type prefetchService struct {
	clusterpb.UnimplementedPrefetchServer
	worker *Worker

	mu struct {
		sync.Mutex
		running map[*mounted]int // files
		bytes   int64            // of all of them
		ended   chan struct{}    // closed when the next one ends; nil: nobody waits for that
	}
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
	group, within := errgroup.WithContext(ctx)
	var failures atomic.Int32
	for _, src := range sources {
		if src.patched() || src.GetLength() > prefetchLargest {
			continue
		}
		if s.worker.fills.tight() {
			err = notKept(src, src.GetLength())
			break
		}
		if err = s.begin(within, src); err != nil {
			break
		}
		group.Go(func() error {
			defer s.end(src)
			err := s.fetch(within, src, epoch)
			if err == nil || errnoOf(err) == syscall.ESTALE || failures.Add(1) < prefetchFailures {
				return nil // a reader of the file will hear why
			}
			return err
		})
	}
	if failed := group.Wait(); failed != nil {
		return nil, failed
	}
	return &clusterpb.FilesPrefetched{}, err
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
		m, err := w.sources.mount(reply)
		if err != nil {
			return nil, sourceFailed(err)
		}
		src := &source{reply, m, time.Now()}
		w.sources.keep(src, epoch)
		sources = append(sources, src)
	}
	return sources, nil
}

func (s *prefetchService) fetch(ctx context.Context, src *source, epoch int) error {
	cached, err := s.worker.cache.Acquire(src.info())
	if err != nil {
		return err
	}
	defer cached.Release()
	x := &file{info: src.info(), cached: cached, keep: true, epoch: epoch, frees: s.worker.fills.frees.Load(), src: src}
	return s.worker.fills.ensure(ctx, x, 0, src.GetLength())
}

// begin waits until a file can be fetched without keeping a reader waiting: readers have at least half of the memory for fetches,
// and come first under the limits of the mount.
func (s *prefetchService) begin(ctx context.Context, src *source) error {
	for ctx.Err() == nil {
		ended := s.tryBegin(src, min(prefetchAtOnce, s.worker.sources.meters.Spare(src.GetMountId(), src.GetLength())))
		if ended == nil {
			return nil
		}
		select {
		case <-ended:
		case <-time.After(prefetchLook):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// tryBegin counts a file as running, if fewer than most of its mount are. Otherwise it returns what to wait for.
func (s *prefetchService) tryBegin(src *source, most int) (ended <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.running[src.mounted] >= most || s.mu.bytes > 0 && s.mu.bytes+src.GetLength() > s.worker.fills.share/2 {
		if s.mu.ended == nil {
			s.mu.ended = make(chan struct{})
		}
		return s.mu.ended
	}
	if s.mu.running == nil {
		s.mu.running = make(map[*mounted]int)
	}
	s.mu.running[src.mounted]++
	s.mu.bytes += src.GetLength()
	return nil
}

func (s *prefetchService) end(src *source) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.running[src.mounted]--; s.mu.running[src.mounted] == 0 {
		delete(s.mu.running, src.mounted)
	}
	s.mu.bytes -= src.GetLength()
	if s.mu.ended != nil {
		close(s.mu.ended)
		s.mu.ended = nil
	}
}
