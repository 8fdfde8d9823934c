package master

import (
	"cmp"
	"context"
	"errors"
	"path"

	"goosefs/metastore"
	"goosefs/roles/master/internal/sessions"
	"goosefs/roles/master/internal/snapshots"
	"goosefs/roles/master/internal/writeback"
	"goosefs/ufs"
	"goosefs/wire"
	"goosefs/wire/clusterpb"
	"goosefs/wire/pb"

	"google.golang.org/protobuf/proto"
)

// newWriteback makes the write-back log of a leadership.
func (m *Master) newWriteback(ctx context.Context, keeper *sessions.Keeper) *writeback.Log {
	o := m.options
	return writeback.New(ctx, writeback.Options{
		Store: m.store, Leader: logLeader{m}, Workers: m.registry, Logger: m.log, Cluster: tokenPrefix(m.identity),
		Every: o.PersistEvery, Retry: o.PersistTries, MostChanges: o.BacklogChanges, MostBytes: o.BacklogBytes, SmallBytes: o.ContentBytes / 2,
		Secure: keeper.Secure, RaiseFormat: m.wantFormat,
	})
}

// logLeader is all that the write-back log gets of the master.
type logLeader struct{ m *Master }

func (l logLeader) Header() metastore.Header { return l.m.head(nil) }

func (l logLeader) Propose(ctx context.Context, c writeback.Command, paths ...string) (*metastore.Result, error) {
	return l.m.proposeDone(ctx, c, paths...)
}

func (l logLeader) Confirm(ctx context.Context) error { return l.m.linearize(ctx) }

func (l logLeader) KnowsFormat(ctx context.Context, format int) bool {
	return l.m.meetFormat(ctx, format).refusal == ""
}

func (l logLeader) Use(mount metastore.Mount, do func(ufs.UFS) error) error {
	src, err := l.m.sources.get(mount)
	if err != nil {
		return err
	}
	return src.use(do)
}

func (l logLeader) Describe(mount metastore.Mount, r *metastore.Record) (*clusterpb.UploadOrder, error) {
	n, at := l.m.inodeOfPut(r)
	info, err := proto.Marshal(l.m.fileInfo(&n, at, mount, ""))
	return &clusterpb.UploadOrder{Info: info, Source: l.m.sourceOf(&n, at, mount, r.Name)}, err
}

func (l logLeader) Lost(r *metastore.Record) bool {
	if r.Patched != 0 {
		return l.m.lostPart(r.File, l.m.now())
	}
	n, _ := l.m.inodeOfPut(r)
	_, lost := l.m.registry.FirstLostBlock(&n, l.m.now())
	return lost && l.m.store.Content(r.File) == nil
}

// inodeOfPut describes the version of a file that a record needs, and its path. The namespace may have neither any more.
func (m *Master) inodeOfPut(r *metastore.Record) (metastore.Inode, string) {
	at := m.store.PathsOf(r)[0]
	return metastore.Inode{
		ID: r.File, Name: path.Base(at), Length: r.Length, BlockSize: r.BlockSize, Mode: r.Mode, Completed: true, Persistence: metastore.ToBePersisted,
		Number: r.Patched, Patched: r.Patched != 0,
	}, at
}

// withLog calls do with the write-back log, if this master leads.
func (m *Master) withLog(do func(*writeback.Log) error) error {
	t, err := m.leads()
	if err != nil {
		return err
	}
	if err = do(t.writeback); errors.Is(err, writeback.ErrNotLeading) || err != nil && t.ctx.Err() != nil {
		return wire.NotLeader(m.leaderAddress())
	}
	return err
}

// change makes a change of the namespace that an under file system may have to follow.
func (m *Master) change(ctx context.Context, c writeback.Change) (result *metastore.Result, err error) {
	if err := m.checkDiskSpace(); err != nil {
		return nil, err
	}
	c.Path, c.Client = clean(c.Path), cmp.Or(c.Client, wire.ClientOf(ctx))
	if err := cmp.Or(snapshots.Refuse(m.store.MountAt(c.Path), c.Path), m.checkUnlocked(c)); err != nil {
		return nil, err
	}
	done, err := m.admitChange(c)
	if err != nil {
		return nil, err
	}
	defer done()
	c.Repeated = m.retryCache.applied(c.Header.OpID, m.now())
	if err := m.checkExpected(ctx); err != nil && !m.retryCache.applied(c.Header.OpID, m.now()) {
		return nil, err
	}
	t := m.currentTerm()
	defer t.beginMove(c.Command(c.Header))()
	err = m.withLog(func(l *writeback.Log) error {
		result, err = l.Apply(ctx, c)
		return err
	})
	if err == nil && result.Held != 0 { // the names have come only now
		t.awaitMounts(ctx, m.notifyMounts(t, sessions.Change{Paths: c.Touched}))
		m.awaitNameLeases(ctx, t, namesAddedBy(c.Command(c.Header), c.Touched))
	}
	return result, err
}

// writeType decides the write type of a change in a directory: the user's choice, else that of the directory or its namespace, else
// the caller's default, else otherwise.
func (m *Master) writeType(ctx context.Context, dir string, otherwise pb.WritePType) pb.WritePType {
	wish := wire.WriteWishOf(ctx)
	if wish.Chosen != 0 {
		return wish.Chosen
	}
	return m.writeTypeIn(dir, cmp.Or(wish.Default, otherwise))
}

// checkChosenType refuses a new file outside of all mounts if the caller has chosen a write type that needs an under file system. A
// default gives way to that of the directory, which is MUST_CACHE there.
func (m *Master) checkChosenType(ctx context.Context, op, p string) error {
	if !persists(wire.WriteWishOf(ctx).Chosen) {
		return nil
	}
	return checkPersistable(op, metastore.Resolution{Path: p, Mount: m.store.MountAt(p)})
}

// waitsForStore says whether a change of the name p is to happen in the under file system before it is answered.
func (m *Master) waitsForStore(ctx context.Context, p string) bool {
	return m.writeType(ctx, path.Dir(clean(p)), pb.WritePType_CACHE_THROUGH) != pb.WritePType_ASYNC_THROUGH
}

// Backlog is what the under file systems have yet to follow, by mount. It is empty on a master that does not lead.
func (m *Master) Backlog(ctx context.Context) (mounts []*clusterpb.MountBacklog) {
	_ = m.withLog(func(l *writeback.Log) error { // only the leader knows
		report, err := l.Backlog(ctx, &clusterpb.BacklogRequest{Path: "/"})
		mounts = report.GetMounts()
		return err
	})
	return mounts
}
