package worker

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/paths"
)

// assignEvery is how often the worker looks for cached files whose share it does not know.
const assignEvery = 10 * time.Second

// cacheShares puts cached files into the shares that the leader has told. The path of a fetched file is known. For those that
// were written or found at the start, and for all when the shares change, it asks the leader.
type cacheShares struct {
	cache *blockcache.Cache
	find  func(ctx context.Context, files []int64) ([]*clusterpb.FileSource, error)
	log   *slog.Logger

	setting sync.Mutex
	paths   atomic.Pointer[[]string] // of the shares
	changed chan struct{}            // a token: there are other paths
}

func newCacheShares(cache *blockcache.Cache, find func(context.Context, []int64) ([]*clusterpb.FileSource, error), log *slog.Logger) *cacheShares {
	s := &cacheShares{cache: cache, find: find, log: log, changed: make(chan struct{}, 1)}
	s.paths.Store(new([]string))
	return s
}

// set replaces the shares.
func (s *cacheShares) set(told []*clusterpb.CacheShare) {
	var list []blockcache.Share
	var paths []string
	for _, one := range told {
		paths = append(paths, one.GetPath())
		list = append(list, blockcache.Share{
			Name: one.GetPath(), Min: float64(one.GetMin()) / 100, Max: float64(one.GetMax()) / 100, Priority: int(one.GetPriority()), Largest: one.GetLargest(),
		})
	}
	s.setting.Lock()
	defer s.setting.Unlock()
	s.cache.SetShares(list)
	if old := s.paths.Swap(&paths); slices.Equal(*old, paths) {
		return
	}
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// assign puts a file that is being fetched into its share.
func (s *cacheShares) assign(id int64, path string) {
	if s == nil {
		return
	}
	if roots := *s.paths.Load(); len(roots) > 0 && path != "" {
		s.cache.Assign(id, paths.ShareOf(roots, path))
	}
}

// run assigns the other files, until ctx ends.
func (s *cacheShares) run(ctx context.Context) {
	tick := time.NewTicker(assignEvery)
	defer tick.Stop()
	for {
		all := false
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-s.changed:
			all = true
		}
		if len(*s.paths.Load()) == 0 {
			continue
		}
		if err := s.lookUp(ctx, s.cache.Unassigned(all)); err != nil && ctx.Err() == nil {
			s.log.Warn("cannot ask which shares cached files are in; trying again later", "err", err)
		}
	}
}

// lookUp assigns files and written blocks by their paths. Those that the leader does not name are in no share.
func (s *cacheShares) lookUp(ctx context.Context, ids []int64) error {
	for some := range slices.Chunk(ids, wire.MaxPrefetch) {
		named := make(map[int64]string)
		for _, id := range some {
			named[wire.FileID(id)] = ""
		}
		found, err := s.find(ctx, slices.Collect(maps.Keys(named)))
		if err != nil {
			return err
		}
		for _, src := range found {
			named[src.GetFileId()] = src.GetPath()
		}
		for _, id := range some {
			s.cache.Assign(id, paths.ShareOf(*s.paths.Load(), named[wire.FileID(id)]))
		}
	}
	return nil
}

func (s *cacheShares) report() (all []*clusterpb.ShareUsage) {
	percent := func(ratio float64) int32 { return int32(100*ratio + 0.5) }
	for _, u := range s.cache.Shares() {
		all = append(all, &clusterpb.ShareUsage{
			Share: &clusterpb.CacheShare{Path: u.Name, Min: percent(u.Min), Max: percent(u.Max), Priority: int32(u.Priority)},
			Used:  u.Used, Read: u.Read, Fetched: u.Fetched, Enforced: u.Enforced,
		})
	}
	return all
}
