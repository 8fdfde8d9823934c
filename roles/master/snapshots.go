package master

import (
	"context"
	"path"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/snapshots"
	"goosefs/roles/master/writeback"
	"goosefs/ufs"
)

func (m *Master) newSnapshots() *snapshots.Service {
	return &snapshots.Service{Store: m.core.Store, Leader: snapshotLeader{m.core}, Access: m.core.Rights, BlockSize: m.options.BlockSize}
}

// snapshotLeader is a [snapshots.Leader].
type snapshotLeader struct{ core *core.Core }

func (l snapshotLeader) Confirm(ctx context.Context) error { return l.core.Confirm(ctx) }

func (l snapshotLeader) Header(ctx context.Context) metastore.Header {
	return l.core.HeaderOf(ctx, nil)
}

func (l snapshotLeader) Propose(ctx context.Context, c writeback.Command, paths ...string) (*metastore.Result, error) {
	return l.core.Propose(ctx, c, paths...)
}

func (l snapshotLeader) Unmount(ctx context.Context, p string) error {
	_, err := l.core.Unmount(ctx, metastore.RemoveMount{Header: l.core.Header(), Path: p}, false)
	return err
}

func (l snapshotLeader) Stat(ctx context.Context, p string) (metastore.Resolution, error) {
	return l.core.Metadata.Stat(ctx, p, l.core.Settings.MaxAgeFor(p, nil))
}

func (l snapshotLeader) LoadTree(ctx context.Context, dir metastore.Resolution, sync bool) error {
	age := l.core.Settings.MaxAgeFor(dir.Path, nil)
	if sync {
		age = 0
	}
	if loaded, err := l.core.Metadata.LoadTree(ctx, dir.Path, age); loaded || err != nil {
		return err
	}
	return l.core.Metadata.WalkTree(ctx, dir, age)
}

func (l snapshotLeader) Flush(ctx context.Context, p string) error {
	stuck := func(b *clusterpb.MountBacklog) bool { return b.GetParked() > 0 || b.GetFailing() > 0 || b.GetStopped() }
	return l.core.WithLog(func(log *writeback.Log) error {
		for req := (&clusterpb.BacklogRequest{Path: p, Flush: true}); ; {
			left, err := log.Backlog(ctx, req)
			if err != nil || len(left.GetMounts()) == 0 || slices.ContainsFunc(left.GetMounts(), stuck) {
				return err
			}
			if req.UpTo = left.GetUpTo(); !retry.Sleep(ctx, 10*time.Millisecond) {
				return ctx.Err()
			}
		}
	})
}

func (l snapshotLeader) Read(ctx context.Context, m metastore.Mount, read func(context.Context, ufs.UFS) error) error {
	src, err := l.core.Sources.Get(m)
	if err != nil {
		return err
	}
	return src.CallFor(ctx, 0, read)
}

func (l snapshotLeader) Cached(n *metastore.Inode) bool {
	_, cached := l.core.Workers.Locate(n.ContentID(), n.Length, n.BlockSize, l.core.Options.StripeSize)
	return cached >= n.Length
}

func (l snapshotLeader) Copy(ctx context.Context, from ufs.Object, target metastore.Resolution, like *metastore.Inode) error {
	growth := like.Length
	if target.Inode != nil {
		growth -= target.Inode.Length
	}
	err := l.core.Guard.CheckWritable("restore", target.Path, false)
	if err == nil {
		err = l.core.Settings.CheckQuota(ctx, target.Path, growth)
	}
	if err != nil {
		return err
	}
	look, err := l.core.Look(ctx, path.Dir(target.Path))
	if err != nil {
		return err
	}
	defer look.End()
	made, err := core.FromLog(l.core, func(log *writeback.Log) (ufs.Info, error) { return log.CopyVersion(ctx, from, target) })
	if err != nil {
		return err
	}
	dir, err := l.core.Store.Resolve(path.Dir(target.Path))
	if err != nil {
		return err
	}
	if dir.Inode == nil {
		return metastore.PathError("restore", dir.Path, syscall.ENOENT)
	}
	e := metasync.EntryOf(made)
	e.Name, e.Mode, e.Owner, e.Group = path.Base(target.Path), core.RightsOf(like).ModeWithoutACL()&0o777, like.Owner, like.Group
	err = l.core.Metadata.LoadEntries(ctx, look, dir, metastore.LoadEntries{Header: l.core.Header(), Entries: []metastore.Entry{e}}, target.Path)
	if metasync.Outdated(err) {
		return l.core.Metadata.SyncPath(ctx, target.Path)
	}
	return err
}
