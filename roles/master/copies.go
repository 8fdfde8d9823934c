package master

import (
	"context"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/jobs"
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
	for took := time.Duration(0); retry.For(t.Ctx, max(p.core.Options.CopiesEvery, 9*took)); {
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
