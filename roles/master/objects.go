package master

import (
	"cmp"
	"context"
	"slices"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/internal/metasync"
	"goosefs/roles/master/internal/objects"
	"goosefs/roles/master/internal/writeback"
	"goosefs/ufs"
	"goosefs/wire/clusterpb"
	"goosefs/wire/pb"
)

// newObjects makes the service for the S3 proxy.
func (m *Master) newObjects() *objects.Service {
	leader := objectsLeader{logLeader{m}}
	return &objects.Service{Options: objects.Options{
		Store: m.store, Leader: leader, Paths: leader, Rules: leader, Rights: m.checker, Workers: m.registry,
		BlockSize: roundBlockSize(0, m.options.BlockSize), AbandonedAfter: m.options.MultipartAfter, Now: m.now, Log: m.log,
	}}
}

// objectsLeader is all that package objects gets of the master.
type objectsLeader struct{ logLeader }

func (l objectsLeader) HeaderOf(ctx context.Context) metastore.Header { return l.m.headOf(ctx, nil) }

func (l objectsLeader) Applied(op metastore.OpID) bool { return l.m.retryCache.applied(op, l.m.now()) }

func (l objectsLeader) KnowsFiles() bool { return l.m.knowFiles() }

func (l objectsLeader) ProposeNew(ctx context.Context, c writeback.Command) (*metastore.Result, error) {
	return l.m.propose(ctx, c)
}

func (l objectsLeader) Change(ctx context.Context, c writeback.Change) (*metastore.Result, error) {
	return l.m.change(ctx, c)
}

func (l objectsLeader) Remove(ctx context.Context, c metastore.Delete) error {
	return (&fileService{Master: l.m}).remove(ctx, c)
}

func (l objectsLeader) AwaitFile(ctx context.Context, file int64, p string) error {
	return l.m.awaitFile(ctx, file, p)
}

func (l objectsLeader) WithLog(do func(*writeback.Log) error) error { return l.m.withLog(do) }

func (l objectsLeader) maxAge(p string, age objects.Age) metasync.MaxAge {
	switch age {
	case objects.Present:
		return 0
	case objects.AnyAge:
		return metasync.AnyAge
	case objects.AsKnown:
		return metasync.CachedOnly
	}
	return l.m.maxAgeFor(p, nil)
}

func (l objectsLeader) Stat(ctx context.Context, p string, age objects.Age) (metastore.Resolution, error) {
	return l.m.metadata.Stat(ctx, p, l.maxAge(p, age))
}

func (l objectsLeader) List(ctx context.Context, p string, age objects.Age) (metastore.Resolution, error) {
	_, r, err := l.m.metadata.Prepare(ctx, p, l.maxAge(p, age))
	return r, err
}

func (l objectsLeader) Describe(n *metastore.Inode, p string) *pb.FileInfo {
	return (&filesService{m: l.m}).describe(n, p)
}

func (l objectsLeader) Bucket(ctx context.Context, mount metastore.Mount, read func(context.Context, ufs.HeaderKeeper) error) (is bool, err error) {
	if mount.ID == 0 {
		return false, nil
	}
	src, err := l.m.sources.get(mount)
	if err != nil {
		return false, err
	}
	if _, is = src.shared.UFS().(ufs.HeaderKeeper); !is || read == nil {
		return is, nil
	}
	return true, src.call(ctx, func(ctx context.Context, u ufs.UFS) error {
		bucket, is := u.(ufs.HeaderKeeper)
		if !is {
			return pathErr("stat", mount.Path, syscall.EOPNOTSUPP)
		}
		return read(ctx, bucket)
	})
}

func (l objectsLeader) Omitted(dir *metastore.Inode) string {
	return string(dir.Xattr[access.OmittedXattr])
}

func (l objectsLeader) HasSettings(p string) bool {
	return slices.ContainsFunc(l.m.settings.now().List(), func(set *clusterpb.PathSettings) bool { return set.GetPath() == p })
}

func (l objectsLeader) StoringIn(ctx context.Context, dir string) objects.Storing {
	switch kind := l.m.writeType(ctx, dir, pb.WritePType_ASYNC_THROUGH); {
	case writesThrough(kind):
		return objects.First
	case persists(kind):
		return objects.Later
	}
	return objects.Never
}

func (l objectsLeader) CheckPath(ctx context.Context, p string) error {
	return cmp.Or(nameable("put", p), l.m.checkChosenType(ctx, "put", clean(p)))
}

func (l objectsLeader) CheckStoredName(p string, dir bool) error { return l.m.checkName("put", p, dir) }

func (l objectsLeader) CheckWritable(p string) error {
	if !l.m.options.ReadOnly {
		return nil // a read-only mount refuses the command
	}
	return l.m.checkWritable("write", p, false)
}

func (l objectsLeader) CheckBytes(p string, b *clusterpb.NewBytes, persist bool) error {
	return (&filesService{m: l.m}).checkBytes(p, b, persist)
}

func (l objectsLeader) CheckQuota(ctx context.Context, p string, more int64) error {
	return l.m.checkQuota(ctx, p, more)
}

func (l objectsLeader) AdmitName(ctx context.Context, p string) (func(), error) {
	return l.m.admitName(ctx, p)
}

func (l objectsLeader) Protect(ctx context.Context, p string) (metastore.Retention, func()) {
	return l.m.protect(ctx, p, false)
}
