package master

import (
	"context"
	"path"
	"slices"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/metasync"
	"goosefs/roles/master/internal/snapshots"
	"goosefs/roles/master/internal/writeback"
	"goosefs/ufs"
	"goosefs/wire/clusterpb"
)

func (m *Master) newSnapshots() *snapshots.Service {
	return &snapshots.Service{Store: m.store, Leader: snapshotLeader{logLeader{m}}, BlockSize: m.options.BlockSize}
}

// snapshotLeader is a [snapshots.Leader].
type snapshotLeader struct{ logLeader }

func (l snapshotLeader) Confirm(ctx context.Context) error { return l.m.linearize(ctx) }

func (l snapshotLeader) Upgraded(ctx context.Context) error {
	return l.m.wantFormat(ctx, metastore.MetadataFormat)
}

func (l snapshotLeader) Header(ctx context.Context) metastore.Header { return l.m.headOf(ctx, nil) }

func (l snapshotLeader) Propose(ctx context.Context, c writeback.Command, paths ...string) (*metastore.Result, error) {
	return l.m.propose(ctx, c, paths...)
}

func (l snapshotLeader) Unmount(ctx context.Context, p string) error {
	_, err := l.m.unmount(ctx, metastore.RemoveMount{Header: l.m.head(nil), Path: p}, false)
	return err
}

func (l snapshotLeader) Stat(ctx context.Context, p string) (metastore.Resolution, error) {
	return l.m.metadata.Stat(ctx, p, l.m.maxAgeFor(p, nil))
}

func (l snapshotLeader) LoadTree(ctx context.Context, dir metastore.Resolution, sync bool) error {
	age := l.m.maxAgeFor(dir.Path, nil)
	if sync {
		age = 0
	}
	if loaded, err := l.m.metadata.LoadTree(ctx, dir.Path, age); loaded || err != nil {
		return err
	}
	return l.m.metadata.WalkTree(ctx, dir, age)
}

func (l snapshotLeader) Flush(ctx context.Context, p string) error {
	stuck := func(b *clusterpb.MountBacklog) bool { return b.GetParked() > 0 || b.GetFailing() > 0 || b.GetStopped() }
	return l.m.withLog(func(log *writeback.Log) error {
		for req := (&clusterpb.BacklogRequest{Path: p, Flush: true}); ; {
			left, err := log.Backlog(ctx, req)
			if err != nil || len(left.GetMounts()) == 0 || slices.ContainsFunc(left.GetMounts(), stuck) {
				return err
			}
			if req.UpTo = left.GetUpTo(); !pause(ctx, 10*time.Millisecond) {
				return ctx.Err()
			}
		}
	})
}

func (l snapshotLeader) Read(ctx context.Context, m metastore.Mount, read func(context.Context, ufs.UFS) error) error {
	src, err := l.m.sources.get(m)
	if err != nil {
		return err
	}
	return src.callFor(ctx, metasync.TreeLimit, read)
}

func (l snapshotLeader) Cached(n *metastore.Inode) bool {
	_, cached := l.m.registry.Locate(n.ID, n.Length, n.BlockSize, l.m.options.StripeSize)
	return cached >= n.Length
}

func (l snapshotLeader) Copy(ctx context.Context, from ufs.Object, target metastore.Resolution, like *metastore.Inode) error {
	growth := like.Length
	if target.Inode != nil {
		growth -= target.Inode.Length
	}
	err := l.m.checkWritable("restore", target.Path, false)
	if err == nil {
		err = l.m.checkQuota(ctx, target.Path, growth)
	}
	if err != nil {
		return err
	}
	look, err := syncLeader(l).Look(ctx, path.Dir(target.Path))
	if err != nil {
		return err
	}
	defer look.End()
	var made ufs.Info
	err = l.m.withLog(func(log *writeback.Log) (err error) {
		made, err = log.CopyVersion(ctx, from, target)
		return err
	})
	if err != nil {
		return err
	}
	dir, err := l.m.store.Resolve(path.Dir(target.Path))
	if err != nil {
		return err
	}
	if dir.Inode == nil {
		return pathErr("restore", dir.Path, syscall.ENOENT)
	}
	e := metasync.EntryOf(made)
	e.Name, e.Mode, e.Owner, e.Group = path.Base(target.Path), like.UFSMode(), like.Owner, like.Group
	err = l.m.metadata.LoadEntries(ctx, look, dir, metastore.LoadEntries{Header: l.m.head(nil), Entries: []metastore.Entry{e}}, target.Path)
	if metasync.Outdated(err) {
		return l.m.metadata.SyncPath(ctx, target.Path)
	}
	return err
}
