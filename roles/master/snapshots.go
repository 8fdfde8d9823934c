package master

import (
	"context"
	"path"
	"slices"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/snapshots"
	"goosefs/roles/master/internal/writeback"
	"goosefs/ufs"
	"goosefs/wire/clusterpb"
)

func (m *Master) newSnapshots() *snapshots.Service {
	return &snapshots.Service{Store: m.store, Leader: snapshotLeader{m.metadata}, BlockSize: m.options.BlockSize}
}

// snapshotLeader is a [snapshots.Leader].
type snapshotLeader struct{ sync *metadataSync }

func (l snapshotLeader) Confirm(ctx context.Context) error { return l.sync.linearize(ctx) }

func (l snapshotLeader) Upgraded(ctx context.Context) error {
	return l.sync.wantFormat(ctx, metastore.MetadataFormat)
}

func (l snapshotLeader) Header(ctx context.Context) metastore.Header { return l.sync.headOf(ctx, nil) }

func (l snapshotLeader) Propose(ctx context.Context, c writeback.Command, paths ...string) (*metastore.Result, error) {
	return l.sync.propose(ctx, c, paths...)
}

func (l snapshotLeader) Unmount(ctx context.Context, p string) error {
	_, err := l.sync.unmount(ctx, metastore.RemoveMount{Header: l.sync.head(nil), Path: p}, false)
	return err
}

func (l snapshotLeader) Stat(ctx context.Context, p string) (metastore.Resolution, error) {
	return l.sync.stat(ctx, p, l.sync.maxAgeFor(p, nil))
}

func (l snapshotLeader) LoadTree(ctx context.Context, dir metastore.Resolution, sync bool) error {
	age := l.sync.maxAgeFor(dir.Path, nil)
	if sync {
		age = 0
	}
	if loaded, err := l.sync.loadTree(ctx, dir.Path, age); loaded || err != nil {
		return err
	}
	return l.sync.walkTree(ctx, dir, age)
}

func (l snapshotLeader) Flush(ctx context.Context, p string) error {
	stuck := func(b *clusterpb.MountBacklog) bool { return b.GetParked() > 0 || b.GetFailing() > 0 || b.GetStopped() }
	return l.sync.withLog(func(log *writeback.Log) error {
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
	src, err := l.sync.sources.get(m)
	if err != nil {
		return err
	}
	return src.callFor(ctx, treeLimit, read)
}

func (l snapshotLeader) Cached(n *metastore.Inode) bool {
	_, cached := l.sync.registry.Locate(n.ID, n.Length, n.BlockSize, l.sync.options.StripeSize)
	return cached >= n.Length
}

func (l snapshotLeader) Copy(ctx context.Context, from ufs.Object, target metastore.Resolution, like *metastore.Inode) error {
	growth := like.Length
	if target.Inode != nil {
		growth -= target.Inode.Length
	}
	err := l.sync.checkWritable("restore", target.Path, false)
	if err == nil {
		err = l.sync.checkQuota(ctx, target.Path, growth)
	}
	if err != nil {
		return err
	}
	look, err := l.sync.look(ctx, path.Dir(target.Path))
	if err != nil {
		return err
	}
	defer look.End()
	var made ufs.Info
	err = l.sync.withLog(func(log *writeback.Log) (err error) {
		made, err = log.CopyVersion(ctx, from, target)
		return err
	})
	if err != nil {
		return err
	}
	dir, err := l.sync.store.Resolve(path.Dir(target.Path))
	if err != nil {
		return err
	}
	if dir.Inode == nil {
		return pathErr("restore", dir.Path, syscall.ENOENT)
	}
	e := entryOf(made)
	e.Name, e.Mode, e.Owner, e.Group = path.Base(target.Path), like.UFSMode(), like.Owner, like.Group
	err = l.sync.loadEntries(ctx, look, dir, metastore.LoadEntries{Header: l.sync.head(nil), Entries: []metastore.Entry{e}}, target.Path)
	if outdated(err) {
		return l.sync.syncPath(ctx, target.Path)
	}
	return err
}
