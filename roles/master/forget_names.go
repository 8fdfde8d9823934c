package master

import (
	"context"
	"slices"

	"goosefs/internal/retry"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/sessions"
	"goosefs/ufs/frozen"
	"goosefs/ufs/link"
)

// forgetNames bounds the namespace for one leadership. It first gives workers and clients time to say what they use.
func forgetNames(co *core.Core, t *core.Term) {
	o := co.Options
	if !retry.For(t.Ctx, min(o.TTLEvery, o.WorkerTimeout)) {
		return
	}
	sweeper := metasync.Sweeper{
		Store: co.Store, Uses: &co.Metadata.Uses, Log: co.Log, Max: o.NamesMax, Unused: o.NamesUnused, Every: o.TTLEvery,
		Ready: co.Workers.AllReported,
		Dispensable: func(ctx context.Context, dir metastore.File, entries []metastore.Inode) []metastore.Inode {
			return dispensable(ctx, co, t.Keeper.Table, dir, entries)
		},
		Forget: func(ctx context.Context, dir int64, ids []int64) (int64, error) {
			result, err := co.Propose(ctx, metastore.Forget{Header: co.Header(), Dir: dir, IDs: ids})
			if err != nil || result.Changed == 0 {
				return 0, err
			}
			co.Push([]string{result.Path})
			return result.Changed, nil
		},
	}
	sweeper.Run(t.Ctx)
}

// dispensable returns those entries of a directory that are not cached, not open, and have no setting and no report of dropped writes.
func dispensable(ctx context.Context, co *core.Core, mounts *sessions.Table, dir metastore.File, entries []metastore.Inode) []metastore.Inode {
	if keepsNames(co, dir.Path) {
		return nil
	}
	entries = slices.DeleteFunc(entries, func(n metastore.Inode) bool {
		p := metastore.ChildPath(dir.Path, n.Name)
		return co.Workers.Holds(n.ID) || co.Settings.SetAt(p) || n.Dir && mounts.Concerns(p) // it may be a working directory
	})
	if len(entries) > 0 {
		mounts.Poll(ctx, "", dir)
	}
	reported := mounts.FilesWithDrops()
	return slices.DeleteFunc(entries, func(n metastore.Inode) bool {
		return reported[n.FileNumber()] || mounts.UseOf(n.FileNumber()) != sessions.Unused
	})
}

// keepsNames reports whether something depends on all entries of a directory: quotas count them, times to live run from their
// discovery, and frozen trees name them by their ids. A source that is failing could not give them back.
func keepsNames(co *core.Core, dir string) bool {
	mount, settings := co.Store.MountAt(dir), co.Settings.Current()
	return frozen.Is(mount.UFS) || frozen.IsSnapshot(mount.UFS) || mount.Options[link.NoAccess] != "" || co.Sources.Failing(mount) ||
		mount.Policy.TTL > 0 || settings.Of(dir).TTL != nil || len(settings.Quotas(metastore.ChildPath(dir, "any"))) > 0 ||
		slices.ContainsFunc(co.Store.Mounts(), func(m metastore.Mount) bool {
			return frozen.Is(m.UFS) && m.Path != frozen.Dir && metastore.PathWithin(dir, frozen.Tree(m.UFS))
		})
}
