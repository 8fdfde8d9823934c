package core

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"
	"sync"
	"syscall"
	"time"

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
func InodeOfPut(store *metastore.Store, r *metastore.Record) (metastore.Inode, string) {
	at := store.PathsOf(r)[0]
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

// FromLog is [Core.WithLog] for a call that has a result.
func FromLog[T any](co *Core, get func(*writeback.Log) (T, error)) (result T, err error) {
	err = co.WithLog(func(l *writeback.Log) (err error) {
		result, err = get(l)
		return err
	})
	return result, err
}

// Backlog tells what is pending, if this master leads.
func (co *Core) Backlog(ctx context.Context, req *clusterpb.BacklogRequest) (*clusterpb.BacklogReport, error) {
	return FromLog(co, func(l *writeback.Log) (*clusterpb.BacklogReport, error) { return l.Backlog(ctx, req) })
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
	done, err := co.Guard.admitChange(c)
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
	result, err = FromLog(co, func(l *writeback.Log) (*metastore.Result, error) { return l.Apply(ctx, c) })
	if err == nil && result.Held != 0 { // the names have come only now
		t.awaitMounts(ctx, t.notifyMounts(sessions.Change{Paths: c.Touched}))
	}
	return result, err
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
	n, at := InodeOfPut(co.Store, r)
	info, err := proto.Marshal(co.FileInfo(&n, at, mount, ""))
	return &clusterpb.UploadOrder{Info: info, Source: co.SourceOf(&n, at, mount, r.Name)}, err
}

// PutLost reports whether a block of the file of a put is on no worker any more.
func (co *Core) PutLost(r *metastore.Record) bool {
	if r.Patched != 0 {
		return co.lostPart(r.File, co.Now())
	}
	n, _ := InodeOfPut(co.Store, r)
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

// tokenPrefix begins the tokens by which the write-back log knows its own work in a store. Each epoch has its own: a lost entry may
// have sent other bytes under the number of a record.
func tokenPrefix(id raftlog.Identity) string {
	if id.Recovery.Epoch == 0 {
		return membership.ClusterName(id.ClusterID)
	}
	return fmt.Sprintf("%s-%x", membership.ClusterName(id.ClusterID), id.Recovery.Epoch)
}

// Schedule has a file that is only cached persisted after a wait.
func (co *Core) Schedule(ctx context.Context, h metastore.Header, r metastore.Resolution, wait time.Duration) error {
	t, err := co.Leads()
	if err != nil {
		return err
	}
	own := fmt.Sprint("persist ", r.Inode.ID) // as a client: it was written long ago, and need not wait for what the caller wrote since
	if t.Writeback.Delay(r.Inode.ID, wait); r.Inode.Persistence != metastore.NotPersisted {
		return t.Writeback.SetWithholding(ctx, r.Inode, metastore.NotWithheld, own)
	}
	_, err = co.Change(ctx, writeback.Change{Path: r.Path, Header: h, Client: own, Adds: true, Touched: []string{r.Path}, Command: func(h metastore.Header) writeback.Command {
		return metastore.SetAttribute{Header: h, Path: r.Path, IfID: r.Inode.ID, Persistence: new(metastore.ToBePersisted)}
	}})
	return err
}

// PersistDelay is how long the caller wants the first try to wait; what is below 0 is no time.
func PersistDelay(o *pb.ScheduleAsyncPersistencePOptions) time.Duration {
	most := time.Duration(math.MaxInt64 / 2)
	return time.Duration(min(max(o.GetPersistenceWaitTime(), 0), most.Milliseconds())) * time.Millisecond
}

// Persistable is why a file cannot be persisted; nil also if it is.
func Persistable(r metastore.Resolution) error {
	switch {
	case r.Inode == nil:
		return r.Absent("persist")
	case r.Inode.Dir:
		return &metastore.Error{Text: "Cannot persist directory " + r.Path + ": persist the files in it", Err: metastore.PathError("persist", r.Path, syscall.EISDIR)}
	case r.Inode.Symlink != "":
		return LinkError("persist", r.Path, r.Inode.Symlink)
	case !r.Inode.Completed:
		return &metastore.Error{Text: "Cannot persist " + r.Path + ": it is being written", Err: metastore.PathError("persist", r.Path, syscall.EBUSY)}
	case r.Mount.ReadOnly:
		return &metastore.Error{Text: "Cannot persist " + r.Path + ": it is under a readonly mount point " + r.Mount.Path, Err: metastore.PathError("persist", r.Path, syscall.EROFS)}
	case r.Mount.ID == 0:
		return metastore.NewError("persist", r.Path, syscall.EINVAL, "%s cannot be persisted: it is outside all sources; move it into one with goosefs fs distributedMv", r.Path)
	}
	return nil
}

// Persist returns when the under file system has the file at a path.
func (co *Core) Persist(ctx context.Context, p string) error {
	r, err := co.Store.Resolve(p)
	if err == nil {
		err = Persistable(r)
	}
	if err == nil {
		err = co.Schedule(ctx, co.Header(), r, 0)
	}
	if err != nil {
		return err
	}
	return co.Rights.Conceal(ctx, co.WithLog(func(log *writeback.Log) error { return log.AwaitFile(ctx, r.Inode.ID) }))
}

// Persists says whether a write type puts the file into the under file system, at once or later.
func Persists(t pb.WritePType) bool { return WritesThrough(t) || t == pb.WritePType_ASYNC_THROUGH }

// Withholding returns the state that a mount asks for, as far as the write type allows it. A close that has to wait for the
// under file system cannot wait for the next one.
func Withholding(asked uint32, kind pb.WritePType) metastore.Withholding {
	w := metastore.Withholding(asked)
	wanted := w == metastore.WithheldOpen && Persists(kind) || w == metastore.WithheldClosing && kind == pb.WritePType_ASYNC_THROUGH
	if !wanted {
		return metastore.NotWithheld
	}
	return w
}

// checkNoneWithheld refuses to forget a tree in which a file waits for its close, as the command does for a pending one.
func checkNoneWithheld(ctx context.Context, store *metastore.Store, p string) error {
	files, err := store.Withheld(ctx)
	if slices.ContainsFunc(files, func(f metastore.File) bool { return metastore.PathWithin(f.Path, p) }) {
		return metastore.NewError("delete", p, syscall.EBUSY, "Cannot remove %s from GooseFS only: a file is being written there, which the under file system has not got yet", p)
	}
	return err
}

// WithoutWritten returns the names that are gone from a directory of a source, except those at or below which a file is open for writing.
// Its writer stores it again.
func (co *Core) WithoutWritten(ctx context.Context, dir string, gone []metastore.Gone) []metastore.Gone {
	t := co.CurrentTerm()
	if t == nil || len(gone) == 0 {
		return gone
	}
	table := t.Keeper.Table
	written := table.WrittenFiles(ctx)
	brief, cancel := context.WithTimeout(ctx, pollWait)
	defer cancel()
	for _, number := range written {
		f, err := co.Store.File(number)
		if err != nil || f.Gone || !Persisted(f.Inode) || !metastore.PathBelow(f.Path, dir) {
			continue
		}
		above := func(g metastore.Gone) bool { return metastore.PathWithin(f.Path, metastore.ChildPath(dir, g.Name)) }
		if !slices.ContainsFunc(gone, above) {
			continue
		}
		if table.Poll(brief, "", f); table.UseOf(number) != sessions.Unused {
			gone = slices.DeleteFunc(gone, above)
		}
	}
	return gone
}

// If no worker can take the first block of an ASYNC_THROUGH file, GooseFS's clients send the file to its source instead. From then on it
// is like any file that is written through.

// maxAsyncFiles bounds the memory for files whose writers never complete them.
const maxAsyncFiles = 1 << 16

// asyncFiles holds the ids of the incomplete files that were created with ASYNC_THROUGH in one term. The journal does not tell them from
// cache-only files, so the fallback fails for a file that an earlier leader created. The zero value is empty.
type asyncFiles struct {
	mu           sync.Mutex
	newer, older map[int64]bool
}

func (a *asyncFiles) add(id int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.newer == nil || len(a.newer) == maxAsyncFiles {
		a.newer, a.older = map[int64]bool{}, a.newer
	}
	a.newer[id] = true
}

func (a *asyncFiles) remove(id int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.newer, id)
	delete(a.older, id)
}

func (a *asyncFiles) has(id int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.newer[id] || a.older[id]
}

// MayFallBack reports whether a path is an incomplete ASYNC_THROUGH file that has not fallen back to its source.
func (co *Core) MayFallBack(r metastore.Resolution) bool {
	t := co.CurrentTerm()
	return t != nil && r.Inode != nil && !r.Inode.Completed && !IsWriteThrough(r) && t.async.has(r.Inode.ID)
}

// FallBackToSource turns a file that may fall back into one that is written through.
func (co *Core) FallBackToSource(ctx context.Context, r metastore.Resolution) error {
	t, err := co.Leads()
	if err != nil {
		return err
	}
	// When its completion is refused, the client takes the source's file for its own and reports success. So a taken name has to fail now.
	if err := t.Writeback.CheckVacant(ctx, r); err != nil {
		return err
	}
	dir, err := co.Store.Resolve(path.Dir(r.Path))
	if err != nil {
		return err
	}
	vacant := r
	vacant.Inode, vacant.Deepest, vacant.DeepestPath = nil, dir.Deepest, dir.DeepestPath
	if err := co.makeParents(ctx, vacant, metastore.CreateFile{Header: co.Header(), Path: r.Path}); err != nil {
		return err
	}
	through := metastore.SetAttribute{Header: co.Header(), Path: r.Path, IfID: r.Inode.ID, Persistence: new(metastore.ToBePersisted)}
	_, err = co.Propose(ctx, through)
	return err
}
