package core

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/raftlog"
	"goosefs/roles/master/membership"
	"goosefs/roles/master/sessions"
	"goosefs/roles/master/snapshots"
	"goosefs/roles/master/writeback"
	"goosefs/ufs"

	"google.golang.org/protobuf/proto"
)

// newWriteback makes the write-back log of a leadership.
func (co *Core) newWriteback(ctx context.Context, keeper *sessions.Keeper) *writeback.Log {
	o := co.Options
	return writeback.New(ctx, writeback.Options{
		Store: co.Store, Leader: co, Workers: co.Workers, Logger: co.Log, Cluster: tokenPrefix(co.Identity),
		Every: o.PersistEvery, Retry: o.PersistTries, OutageWait: co.Sources.OutageWait(), MostChanges: o.BacklogChanges, MostBytes: o.BacklogBytes, SmallBytes: o.ContentBytes / 2,
		Secure: keeper.Secure, SyncPath: co.Metadata.SyncPath, Writers: keeper.Table,
	})
}

// InodeOfPut describes the version of a file that a record needs, and its path. The namespace may have neither any more.
func (co *Core) InodeOfPut(r *metastore.Record) (metastore.Inode, string) {
	at := co.Store.PathsOf(r)[0]
	return metastore.Inode{
		ID: r.File, Name: path.Base(at), Length: r.Length, BlockSize: r.BlockSize, Mode: r.Mode, Completed: true, Persistence: metastore.ToBePersisted,
		Number: r.Patched, Patched: r.Patched != 0,
	}, at
}

// WithLog calls do with the write-back log, if this master leads.
func (co *Core) WithLog(do func(*writeback.Log) error) error {
	t, err := co.Leads()
	if err != nil {
		return err
	}
	if err = do(t.Writeback); errors.Is(err, writeback.ErrNotLeading) || err != nil && t.Ctx.Err() != nil {
		return co.NotLeader()
	}
	return err
}

// Change makes a change of the namespace that an under file system may have to follow.
func (co *Core) Change(ctx context.Context, c writeback.Change) (result *metastore.Result, err error) {
	if err := co.CheckDiskSpace(); err != nil {
		return nil, err
	}
	c.Path, c.Client = path.Clean(c.Path), cmp.Or(c.Client, wire.ClientOf(ctx))
	if err := cmp.Or(snapshots.Refuse(co.Store.MountAt(c.Path), c.Path), co.checkUnlocked(c)); err != nil {
		return nil, err
	}
	if c.Header.Queue == 0 && len(co.Store.Grants()) > 0 {
		c.Header.Queue = wire.HolderOf(ctx)
	}
	done, err := co.admitChange(c)
	if err != nil {
		return nil, err
	}
	defer done()
	c.Repeated = co.Applied(c.Header.OpID)
	if err := co.CheckExpected(ctx); err != nil && !co.Applied(c.Header.OpID) {
		return nil, err
	}
	release, err := co.holdLocks(ctx, c)
	if err != nil {
		return nil, err
	}
	defer release()
	t := co.CurrentTerm()
	defer t.beginMove(c.Command(c.Header))()
	err = co.WithLog(func(l *writeback.Log) error {
		result, err = l.Apply(ctx, c)
		return err
	})
	if err == nil && result.Held != 0 { // the names have come only now
		t.awaitMounts(ctx, co.notifyMounts(t, sessions.Change{Paths: c.Touched}))
	}
	return result, err
}

// WriteType decides the write type of a change in a directory: the user's choice, else that of the directory or its namespace, else
// the caller's default, else otherwise.
func (co *Core) WriteType(ctx context.Context, dir string, otherwise pb.WritePType) pb.WritePType {
	wish := wire.WriteWishOf(ctx)
	if wish.Chosen != 0 {
		return wish.Chosen
	}
	return co.WriteTypeIn(dir, cmp.Or(wish.Default, otherwise))
}

// WaitsForStore says whether a change of the name p is to happen in the under file system before it is answered.
func (co *Core) WaitsForStore(ctx context.Context, p string) bool {
	return co.WriteType(ctx, path.Dir(path.Clean(p)), pb.WritePType_CACHE_THROUGH) != pb.WritePType_ASYNC_THROUGH
}

// UseSource calls do with the source of a mount, without a time limit.
func (co *Core) UseSource(mount metastore.Mount, do func(ufs.UFS) error) error {
	src, err := co.Sources.Get(mount)
	if err != nil {
		return err
	}
	return src.Use(do)
}

// UploadOrder tells a worker how to reach the mount of a put, and where the blocks of its file are.
func (co *Core) UploadOrder(mount metastore.Mount, r *metastore.Record) (*clusterpb.UploadOrder, error) {
	n, at := co.InodeOfPut(r)
	info, err := proto.Marshal(co.FileInfo(&n, at, mount, ""))
	return &clusterpb.UploadOrder{Info: info, Source: co.SourceOf(&n, at, mount, r.Name)}, err
}

// PutLost reports whether a block of the file of a put is on no worker any more.
func (co *Core) PutLost(r *metastore.Record) bool {
	if r.Patched != 0 {
		return co.lostPart(r.File, co.Now())
	}
	n, _ := co.InodeOfPut(r)
	_, lost := co.Workers.FirstLostBlock(&n, co.Now())
	return lost && co.Store.Content(r.File) == nil
}

// AwaitFile returns when the under file system has a file, or a try has failed.
func (co *Core) AwaitFile(ctx context.Context, file int64, p string) error {
	err := co.Rights.Conceal(ctx, co.WithLog(func(l *writeback.Log) error { return l.AwaitFile(ctx, file) }))
	if failed, ok := errors.AsType[*metastore.Error](err); ok {
		return &metastore.Error{Text: p + " is in the cache, and not yet in the under file system: " + failed.Text, Err: failed.Err}
	}
	return err
}

// WriteTypeIn is where the bytes of a new file in a directory go, by the policy of its namespace, or otherwise.
func (co *Core) WriteTypeIn(dir string, otherwise pb.WritePType) pb.WritePType {
	r, err := co.Store.Resolve(dir)
	if err != nil || !r.Deepest.Dir {
		return otherwise
	}
	r.Mount.Policy = co.Settings.policyAt(r.DeepestPath, r.Mount.Policy)
	name := shownXattr(&r.Deepest, r.Mount)[metastore.InnerWriteType]
	return cmp.Or(pb.WritePType(pb.WritePType_value[string(name)]), otherwise)
}

// tokenPrefix begins the tokens by which the write-back log knows its own work in a store. Each epoch has its own: a lost entry may
// have sent other bytes under the number of a record.
func tokenPrefix(id raftlog.Identity) string {
	if id.Recovery.Epoch == 0 {
		return membership.ClusterName(id.ClusterID)
	}
	return fmt.Sprintf("%s-%x", membership.ClusterName(id.ClusterID), id.Recovery.Epoch)
}
