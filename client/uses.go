package client

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"goosefs/internal/history"
	"goosefs/wire"
	"goosefs/wire/clusterpb"
)

const (
	usesEvery   = time.Second
	usesTimeout = 5 * time.Second
)

// uses are the files that were read without a worker's knowledge, and wait to be reported. The zero value has none.
type uses struct {
	mu    sync.Mutex
	files map[useTarget]map[int64]bool
}

// useTarget is a worker, and the cluster that the ids belong to.
type useTarget struct {
	worker  int64
	cluster string
}

// add notes a use, and reports whether it is the first since take. Beyond what fits into one call, uses are dropped.
func (u *uses) add(to useTarget, file int64) (first bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	first = u.files == nil
	if u.files[to] == nil {
		setKey(&u.files, to, make(map[int64]bool))
	}
	if len(u.files[to]) < wire.MaxUses {
		u.files[to][file] = true
	}
	return first
}

func (u *uses) take() (files map[useTarget]map[int64]bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	files, u.files = u.files, nil
	return files
}

// NoteUse tells the workers that have a file, within a second, that a program has read it from the kernel's pages. That keeps it in
// their caches as a read would. It is a hint, and does not wait.
func (f *FS) NoteUse(info Info) {
	root := f.unbound()
	var last int64
	for _, b := range info.Blocks {
		if len(b.Locations) == 0 || b.Locations[0].WorkerID == last {
			continue
		}
		last = b.Locations[0].WorkerID
		if root.uses.add(useTarget{last, info.ClusterID}, info.ID) {
			root.background(root.reportNotedUses)
		}
	}
}

func (f *FS) reportNotedUses(ctx context.Context) {
	sleep(ctx, usesEvery)
	ctx, cancel := context.WithTimeout(ctx, usesTimeout)
	defer cancel()
	var calls sync.WaitGroup
	defer calls.Wait()
	for to, files := range f.uses.take() {
		calls.Go(func() {
			conn, err := f.connOfWorker(ctx, "report uses", to.worker)
			if err == nil {
				_, err = clusterpb.NewPrefetchClient(conn).NoteUses(history.Pin(ctx, to.cluster), &clusterpb.FileIDs{Ids: slices.Collect(maps.Keys(files))})
			}
			if err != nil {
				f.cfg.Log.Debug("cannot report which files were used", "worker", to.worker, "err", err)
			}
		})
	}
}
