package master

import (
	"context"
	"log/slog"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/sleep"
	"goosefs/roles/master/workers"
)

// durableCopies makes lost copies of unpersisted data again.
type durableCopies struct {
	store    *metastore.Store
	registry *workers.Registry
	log      *slog.Logger
	want     int // hosts
	every    time.Duration
}

// run checks until the leader's term ends. Like the check of copies that are set for paths, it takes a tenth of the time at most.
func (d durableCopies) run(ctx context.Context) {
	for round, took := 0, time.Duration(0); sleep.For(ctx, max(d.every, 9*took)); round++ {
		began := time.Now()
		files, err := d.unpersisted(ctx)
		if err != nil && ctx.Err() == nil {
			d.log.Warn("cannot check the copies of unpersisted files", "err", err)
		}
		if n := d.registry.RestoreCopies(files, d.want, round); n > 0 {
			d.log.Info("ordered new copies of unpersisted blocks", "copies", n)
		}
		took = time.Since(began)
	}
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
