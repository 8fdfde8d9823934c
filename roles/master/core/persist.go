package core

import (
	"context"
	"fmt"
	"math"
	"syscall"
	"time"

	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/writeback"
)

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
