package client

import (
	"context"
	"slices"
	"sync"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"
)

const (
	usesEvery   = time.Second
	usesTimeout = 5 * time.Second
	maxUses     = 1 << 18 // that wait for one worker; further ones are dropped
)

// uses are the files that were read without a worker's knowledge, from the kernel's pages or a pack, and wait to be reported. The zero
// value has none.
type uses struct {
	mu    sync.Mutex
	files map[useTarget][]int64
}

// useTarget is a worker's address, and the cluster that the ids belong to.
type useTarget struct{ worker, cluster string }

// NoteUse tells the workers that have a file, within a second, that a program has read it from the kernel's pages. That keeps it in
// their caches as a read would. It is a hint, and does not wait.
func (f *FS) NoteUse(info Info) {
	var noted []int64
	for _, b := range info.Blocks {
		if len(b.Locations) > 0 && !slices.Contains(noted, b.Locations[0].WorkerID) && !f.workers.failedLately(b.Locations[0]) {
			noted = append(noted, b.Locations[0].WorkerID)
			f.unbound().noteUse(useTarget{b.Locations[0].address(), info.ClusterID}, info.ID)
		}
	}
}

func (f *FS) noteUse(to useTarget, file int64) {
	f.uses.mu.Lock()
	defer f.uses.mu.Unlock()
	if f.uses.files == nil {
		f.background(func(ctx context.Context) {
			sleep(ctx, usesEvery)
			f.reportUses(ctx, usesTimeout)
		})
	}
	if waiting := f.uses.files[to]; len(waiting) < maxUses {
		setKey(&f.uses.files, to, append(waiting, file))
	}
}

// reportUses reports each waiting file once. After a failure they are only evicted a little sooner.
func (f *FS) reportUses(ctx context.Context, timeout time.Duration) {
	f.uses.mu.Lock()
	all := f.uses.files
	f.uses.files = nil
	f.uses.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var calls sync.WaitGroup
	defer calls.Wait()
	for to, files := range all {
		calls.Go(func() {
			conn, err := f.workers.connTo(to.worker)
			slices.Sort(files)
			for some := range slices.Chunk(slices.Compact(files), wire.MaxUses) {
				if err == nil {
					_, err = clusterpb.NewPrefetchClient(conn).NoteUses(history.Pin(ctx, to.cluster), &clusterpb.FileIDs{Ids: some})
				}
			}
			if err != nil {
				f.cfg.Log.Debug("cannot report which files were used", "worker", to.worker, "err", err)
			}
		})
	}
}
