package master

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/workers"
)

const (
	workersCheck = time.Second     // between two looks at which workers serve
	copiesRetry  = 2 * time.Second // between two checks while copies are missing
)

// durableCopies makes lost copies of unpersisted data again.
type durableCopies struct {
	store    *metastore.Store
	registry *workers.Registry
	log      *slog.Logger
	want     int // hosts
	every    time.Duration
	short    *atomic.Int64 // gets the number of files that lack a copy
}

// run checks until the leader's term ends: periodically, when a worker comes or goes, and soon again while copies are missing. Like the check
// of copies that are set for paths, it takes a tenth of the time at most.
func (d durableCopies) run(ctx context.Context) {
	defer d.short.Store(0)
	var (
		serving []int64
		short   map[int64]bool // files, at the last check
		took    time.Duration
	)
	for round, checked := 0, time.Now(); retry.For(ctx, max(min(d.every, workersCheck), 9*took)); {
		now := servingWorkers(d.registry.Status(time.Now()))
		changed, since := !slices.Equal(now, serving), time.Since(checked)
		if took = 0; !changed && since < d.every && (len(short) == 0 || since < copiesRetry) {
			continue
		}
		began := time.Now()
		files, err := d.unpersisted(ctx)
		if err != nil && ctx.Err() == nil {
			d.log.Warn("cannot check the copies of unpersisted files", "err", err)
		}
		files = d.registry.Underreplicated(files, d.want)
		if n := d.registry.RestoreCopies(files, d.want, round); n > 0 && (changed || len(short) == 0) {
			d.log.Info("ordered new copies of unpersisted blocks", "copies", n)
		}
		before, lasting := short, int64(0)
		short = make(map[int64]bool)
		for _, f := range files {
			if short[f.ID] = true; changed || before[f.ID] { // or a client has just written it with fewer copies, which is no fault
				lasting++
			}
		}
		d.short.Store(lasting)
		serving, checked, took, round = now, time.Now(), time.Since(began), round+1
	}
}

// servingWorkers returns the ids of the workers that serve and stay.
func servingWorkers(all []*clusterpb.WorkerStatus) (ids []int64) {
	for _, w := range all {
		if w.GetLive() && !w.GetSilent() && w.GetDeparture() == nil {
			ids = append(ids, w.GetWorkerId())
		}
	}
	return ids
}

// unpersisted lists the versions that are to be persisted, and whose bytes the masters do not have.
func (d durableCopies) unpersisted(ctx context.Context) (files []workers.Unpersisted, err error) {
	ids, err := d.store.Unfinished(ctx)
	for _, id := range ids {
		n, _, err := d.store.Get(id)
		if err == nil && n.Completed && n.Persistence == metastore.ToBePersisted && n.Length > 0 && !n.Patched && d.store.Content(id) == nil {
			files = append(files, workers.Unpersisted{ID: id, Length: n.Length, BlockSize: n.BlockSize})
		}
	}
	for _, m := range d.store.Mounts() { // versions that were replaced or removed, and have to arrive all the same
		for _, r := range d.store.Records(m.ID) {
			if _, _, gone := d.store.Get(r.File); gone != nil && r.Bytes() > 0 && r.Patched == 0 && d.store.Content(r.File) == nil && !d.store.Cached(r.File) {
				files = append(files, workers.Unpersisted{ID: r.File, Length: r.Length, BlockSize: r.BlockSize})
			}
		}
	}
	for _, p := range d.store.CachedParts() {
		files = append(files, workers.Unpersisted{ID: p.ID, Length: p.Length, BlockSize: p.BlockSize})
	}
	return files, err
}
