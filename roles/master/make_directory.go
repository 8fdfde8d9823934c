package master

import (
	"context"

	"goosefs/roles/master/access"
	"goosefs/wire/pb"
)

// MakeDirectory is CreateDirectory that answers with the directory. The answer is empty if that is gone again.
func (s *writesService) MakeDirectory(ctx context.Context, req *pb.CreateDirectoryPRequest) (*pb.GetStatusPResponse, error) {
	if _, err := s.CreateDirectory(ctx, req); err != nil {
		return nil, err
	}
	r, err := s.store.Resolve(req.GetPath())
	if err != nil || r.Inode == nil || !r.Inode.Dir {
		return &pb.GetStatusPResponse{}, nil
	}
	info := s.fileInfo(r.Inode, r.Path, r.Mount, r.UFSPath)
	access.AddACL(info)
	return &pb.GetStatusPResponse{FileInfo: info}, nil
}
