package master

import (
	"cmp"
	"context"
	"fmt"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/internal/writeback"
	"goosefs/wire"
	"goosefs/wire/pb"
)

// maxBlocksPerFile is how many blocks a file can have: the ids of more would be those of other files.
const maxBlocksPerFile = wire.BlockMask

// CompleteFile gives a file its length; from now on it can be read. Of one that is written through, the under file system must have
// all bytes by now, and gives them their name. Of one that is only cached, the blocks that workers hold must be as long as the file says.
func (s *fileService) CompleteFile(ctx context.Context, req *pb.CompleteFilePRequest) (*pb.CompleteFilePResponse, error) {
	t, err := s.leads()
	if err != nil {
		return nil, err
	}
	o := req.GetOptions()
	complete := metastore.CompleteFile{
		Header: s.head(o.GetCommonOptions()), Path: req.GetPath(), IfID: req.GetInodeId(), Length: o.GetUfsLength(), Persistence: metastore.NotPersisted,
	}
	if o.GetAsyncPersistOptions() != nil {
		complete.Persistence = metastore.ToBePersisted
	}
	r, err := s.store.Resolve(complete.Path)
	if err != nil {
		return nil, err
	}
	if r.Inode != nil && !r.Inode.Completed {
		if err := s.checkQuota(ctx, r.Path, complete.Length); err != nil {
			return nil, err
		}
	}
	if r.Mount.ID == 0 {
		complete.Persistence = metastore.NotPersisted // it was created to be only cached
	}
	switch {
	case r.Inode != nil && complete.IfID != 0 && r.Inode.ID != complete.IfID: // the command says so
	case r.Inode != nil && !r.Inode.Completed && (complete.Length < 0 || (complete.Length-1)/maxBlocksPerFile >= r.Inode.BlockSize):
		return nil, &metastore.Error{
			Text: fmt.Sprintf("Invalid file length %d: %s has blocks of %d bytes, at most %d of them; use larger blocks", complete.Length, r.Path, r.Inode.BlockSize, maxBlocksPerFile),
			Err:  pathErr("complete", r.Path, syscall.EINVAL),
		}
	case isWriteThrough(r):
		if err := t.writeback.CheckUpload(r, complete.Length); err != nil {
			return nil, cmp.Or(s.linearize(ctx), err) // the worker may have told a newer leader
		}
		s.registry.FreeWrongLength(r.Inode.ID, r.Inode.BlockSize, complete.Length)
	case r.Inode != nil && !r.Inode.Dir && !r.Inode.Completed && complete.Length >= 0:
		if err := s.registry.CheckLength(r.Path, r.Inode.ID, r.Inode.BlockSize, complete.Length); err != nil {
			return nil, err
		}
		s.registry.FreeWrongLength(r.Inode.ID, r.Inode.BlockSize, complete.Length)
	}
	if wait := persistDelay(o.GetAsyncPersistOptions()); wait > 0 && r.Inode != nil {
		t.writeback.Delay(r.Inode.ID, wait)
	}
	if r.Inode != nil && complete.IfID == 0 && !s.retryCache.applied(complete.OpID, s.now()) {
		complete.IfID = r.Inode.ID // which has been checked
	}
	through := isWriteThrough(r)
	_, err = s.change(ctx, writeback.Change{
		Path: complete.Path, Header: complete.Header, Wait: through, CacheOnly: !through && complete.Persistence == metastore.NotPersisted,
		Touched: []string{r.Path}, Command: func(h metastore.Header) writeback.Command { complete.Header = h; return complete },
	})
	if errnoOf(err) == syscall.EBUSY && t.writeback.LandedLate(complete.IfID) { // the writer tries again
		if n, _, gone := s.store.Get(complete.IfID); gone == nil && n.Completed && n.Length == complete.Length {
			err = nil
		}
	}
	if err != nil {
		return nil, err
	}
	return &pb.CompleteFilePResponse{}, nil
}

// isWriteThrough says whether a file is to be in its under file system when it is complete.
func isWriteThrough(r metastore.Resolution) bool {
	return r.Inode != nil && !r.Inode.Completed && r.Inode.Persistence == metastore.ToBePersisted && r.Mount.ID != 0
}
