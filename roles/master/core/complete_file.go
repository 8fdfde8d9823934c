package core

import (
	"cmp"
	"context"
	"fmt"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/writeback"
)

// maxBlocksPerFile is how many blocks a file can have: the ids of more would be those of other files.
const maxBlocksPerFile = wire.BlockMask

// CompleteFile gives a file its length; from now on it can be read. Of one that is written through, the under file system must have
// all bytes by now, and gives them their name. Of one that is only cached, the blocks that workers hold must be as long as the file says.
func (co *Core) CompleteFile(ctx context.Context, req *pb.CompleteFilePRequest) (*pb.CompleteFilePResponse, error) {
	t, err := co.Leads()
	if err != nil {
		return nil, err
	}
	o := req.GetOptions()
	complete := metastore.CompleteFile{
		Header: co.HeaderWith(o.GetCommonOptions()), Path: req.GetPath(), IfID: req.GetInodeId(), Length: o.GetUfsLength(), Persistence: metastore.NotPersisted,
	}
	if o.GetAsyncPersistOptions() != nil {
		complete.Persistence = metastore.ToBePersisted
	}
	r, err := co.Store.Resolve(complete.Path)
	if err != nil {
		return nil, err
	}
	if r.Inode != nil && !r.Inode.Completed {
		if err := co.CheckQuota(ctx, r.Path, complete.Length); err != nil {
			return nil, err
		}
	}
	unchosen := r.Inode != nil && r.Inode.Withheld && !IsWriteThrough(r)
	if unchosen {
		complete.Persistence = metastore.ToBePersisted
	}
	if r.Mount.ID == 0 {
		complete.Persistence = metastore.NotPersisted // it was created to be only cached
	}
	switch {
	case r.Inode != nil && complete.IfID != 0 && r.Inode.ID != complete.IfID: // the command says so
	case r.Inode != nil && !r.Inode.Completed && (complete.Length < 0 || (complete.Length-1)/maxBlocksPerFile >= r.Inode.BlockSize):
		return nil, &metastore.Error{
			Text: fmt.Sprintf("Invalid file length %d: %s has blocks of %d bytes, at most %d of them; use larger blocks", complete.Length, r.Path, r.Inode.BlockSize, maxBlocksPerFile),
			Err:  metastore.PathError("complete", r.Path, syscall.EINVAL),
		}
	case o.GetForcePersisted() && co.MayFallBack(r):
		return nil, metastore.NewError("complete", r.Path, syscall.EINVAL, "The under file system has not received %s: write it again", r.Path)
	case IsWriteThrough(r):
		if err := t.Writeback.CheckUpload(r, complete.Length); err != nil {
			return nil, cmp.Or(co.Confirm(ctx), err) // the worker may have told a newer leader
		}
		co.Workers.FreeWrongLength(r.Inode.ID, r.Inode.BlockSize, complete.Length)
	case r.Inode != nil && !r.Inode.Dir && !r.Inode.Completed && complete.Length >= 0:
		if err := co.Workers.CheckLength(r.Path, r.Inode.ID, r.Inode.BlockSize, complete.Length); err != nil {
			return nil, err
		}
		co.Workers.FreeWrongLength(r.Inode.ID, r.Inode.BlockSize, complete.Length)
	}
	if wait := PersistDelay(o.GetAsyncPersistOptions()); wait > 0 && r.Inode != nil {
		t.Writeback.Delay(r.Inode.ID, wait)
	}
	if r.Inode != nil && complete.IfID == 0 && !co.Applied(complete.OpID) {
		complete.IfID = r.Inode.ID // which has been checked
	}
	if r.Inode != nil && !r.Inode.Completed && r.Inode.ID == complete.IfID {
		t.async.remove(r.Inode.ID)
		if err := co.keepChecksum(ctx, r, o); err != nil {
			return nil, err
		}
	}
	through := IsWriteThrough(r)
	_, err = co.Change(ctx, writeback.Change{
		Path: complete.Path, Header: complete.Header, Wait: through, CacheOnly: !through && complete.Persistence == metastore.NotPersisted,
		Touched: []string{r.Path}, Command: func(h metastore.Header) writeback.Command { complete.Header = h; return complete },
	})
	if metastore.ErrnoOf(err) == syscall.EBUSY && t.Writeback.LandedLate(complete.IfID) { // the writer tries again
		if n, _, gone := co.Store.Get(complete.IfID); gone == nil && n.Completed && n.Length == complete.Length {
			err = nil
		}
	}
	if err == nil && unchosen && WritesThrough(co.unchosenType(r.Path)) {
		err = co.AwaitFile(ctx, r.Inode.ID, r.Path)
	}
	if err != nil {
		return nil, err
	}
	return &pb.CompleteFilePResponse{}, nil
}

// IsWriteThrough says whether a file is to be in its under file system when it is complete.
func IsWriteThrough(r metastore.Resolution) bool {
	return r.Inode != nil && !r.Inode.Completed && r.Inode.Persistence == metastore.ToBePersisted && r.Mount.ID != 0
}
