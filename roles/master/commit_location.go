package master

import (
	"context"
	"fmt"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
)

// CommitLocation hears where a client has written a block of a file. Workers report for themselves what they hold, before
// they tell the client that the block is there, so there is nothing to note: what a client says is only checked.
func (s *fileService) CommitLocation(ctx context.Context, req *pb.CommitLocationPRequest) (*pb.CommitLocationPResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	r, err := s.core.Store.Resolve(req.GetPath())
	switch {
	case err != nil:
		return nil, err
	case r.Inode == nil:
		return nil, r.Absent("write")
	case r.Inode.Dir:
		return nil, &metastore.Error{Text: r.Path + " has no blocks: it is not a file", Err: metastore.PathError("write", r.Path, syscall.EINVAL)}
	case req.InodeId != nil && req.GetInodeId() != r.Inode.ID:
		return nil, metastore.PathError("write", r.Path, syscall.ESTALE)
	case req.BlockId != nil && wire.FileID(req.GetBlockId()) != r.Inode.ID:
		return nil, &metastore.Error{Text: fmt.Sprintf("Block %d does not belong to %s", req.GetBlockId(), r.Path), Err: metastore.PathError("write", r.Path, syscall.EINVAL)}
	}
	return &pb.CommitLocationPResponse{}, nil
}
