package master

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/jobs"
	"goosefs/roles/master/sources"
	"goosefs/roles/master/workers"
	"goosefs/ufs/scheme"
)

// copiesPause is how long after the beginning of a job that was to make copies another one begins for the same, if the first did
// not help.
const copiesPause = 10 * time.Minute

// copyKeeper keeps the numbers of copies that are set for paths.
type copyKeeper struct {
	core *core.Core
	jobs *jobs.Service
}

// keepCopies sees to it that workers keep as many copies of blocks as is set for paths. It looks at large trees less often, and
// so takes a tenth of the time at most.
func (p copyKeeper) keepCopies(t *core.Term) {
	for took := time.Duration(0); retry.Sleep(t.Ctx, max(p.core.Options.CopiesEvery, 9*took)); {
		began := p.core.Now()
		p.trimCopies(t.Ctx)
		for _, one := range p.core.Settings.Current().List() {
			if one.GetCopiesMin() == 0 {
				continue
			}
			if err := p.makeCopies(t.Ctx, one); err != nil && t.Ctx.Err() == nil {
				p.core.Log.Warn("cannot make copies", "path", one.GetPath(), "copies", one.GetCopiesMin(), "err", err)
			}
		}
		took = p.core.Now().Sub(began)
	}
}

// trimCopies has workers drop blocks of which others have as many copies as are wanted.
func (p copyKeeper) trimCopies(ctx context.Context) {
	settings := p.core.Settings.Current()
	for _, one := range settings.List() {
		if one.GetCopiesMax() <= 0 {
			continue
		}
		p.core.WalkCached(ctx, one.GetPath(), func(at string, n *metastore.Inode) {
			if most := settings.Of(at).CopiesMax; most > 0 {
				p.core.Workers.TrimCopies(n.ContentID(), int(most))
			}
		})
	}
}

// makeCopies starts a job that loads what is below a path, if workers hold too few copies of something there.
func (p copyKeeper) makeCopies(ctx context.Context, set *clusterpb.PathSettings) error {
	if p.copiesAreMade(set) {
		return nil
	}
	lacks, err := p.lacksCopies(ctx, set)
	if err != nil || !lacks {
		return err
	}
	_, err = p.core.Propose(ctx, metastore.StartJob{Header: p.core.Header(), Kind: metastore.LoadJob, Path: set.GetPath(), Options: metastore.JobOptions{Replicas: set.GetCopiesMin(), MaxAge: -1}})
	if err == nil {
		p.jobs.Wake()
	}
	return err
}

// copiesAreMade says whether a job is at it, or was just now.
func (p copyKeeper) copiesAreMade(set *clusterpb.PathSettings) bool {
	for _, job := range p.core.Store.Jobs() {
		recent := p.core.Now().Sub(time.UnixMilli(job.Created)) < copiesPause
		if job.Kind == metastore.LoadJob && job.Path == set.GetPath() && job.Options.Replicas == set.GetCopiesMin() && (recent || job.Status == metastore.JobUnfinished) {
			return true
		}
	}
	return false
}

// lacksCopies says whether any block of a file at or below a path has fewer copies than are set for it, and workers that could hold more.
func (p copyKeeper) lacksCopies(ctx context.Context, set *clusterpb.PathSettings) (bool, error) {
	settings := p.core.Settings.Current()
	return p.jobs.AnyStored(ctx, set.GetPath(), func(at string, n *metastore.Inode) bool { return p.lacksCopiesOf(n, settings.Of(at).CopiesMin) })
}

func (p copyKeeper) lacksCopiesOf(n *metastore.Inode, least int32) bool {
	if least == 0 {
		return false
	}
	for _, lacking := range p.core.Workers.PlanLoad(n.ContentID(), n.Length, n.BlockSize, p.core.Options.StripeSize, n.Length, int(least)) {
		if len(lacking.Workers) > 0 {
			return true
		}
	}
	return false
}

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
	for round, checked := 0, time.Now(); retry.Sleep(ctx, max(min(d.every, workersCheck), 9*took)); {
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

// keepPins returns new options of a mount with the pins that it has. Other pins are refused: the namespace would mix two states.
func keepPins(m metastore.Mount, options map[string]string) (map[string]string, error) {
	pins := scheme.Pins(m.UFS, m.Options)
	if len(pins) == 0 {
		return options, nil
	}
	options = sources.Merged(pins, options)
	return options, checkPins(m, options)
}

// checkPins refuses new options of a mount that lack one of its pins, or have another.
func checkPins(m metastore.Mount, options map[string]string) error {
	for name, value := range scheme.Pins(m.UFS, m.Options) {
		if options[name] != value {
			return &metastore.Error{
				Text: fmt.Sprintf("the option %s of %s cannot be changed; unmount it and mount it again", name, m.Path),
				Err:  metastore.PathError("update", m.Path, syscall.EINVAL),
			}
		}
	}
	return nil
}
