package master

import (
	"context"
	"syscall"

	"goosefs/internal/wire/pb"
	"goosefs/metastore"
)

// Remove removes a path and its blocks, and has the under file system follow unless told not to. Of a directory all that is below it
// is looked up first: only what the namespace knows is removed there, unless the caller says unchecked.
func (s *fileService) Remove(ctx context.Context, req *pb.DeletePRequest) (*pb.DeletePResponse, error) {
	if _, err := s.core.Leads(); err != nil {
		return nil, err
	}
	o := req.GetOptions()
	err := s.core.Remove(ctx, metastore.Delete{
		Header: s.core.HeaderWith(o.GetCommonOptions()), Path: req.GetPath(), Recursive: o.GetRecursive(), GoosefsOnly: o.GetGoosefsOnly(),
		Unchecked: o.GetUnchecked() && !o.GetGoosefsOnly(),
	})
	if metastore.ErrnoOf(err) == syscall.ESTALE { // at which a kernel looks the name up again, and removes the other program's version
		err = &metastore.Error{Text: err.Error(), Err: metastore.PathError("delete", req.GetPath(), syscall.EBUSY)}
	}
	return &pb.DeletePResponse{}, err
}
