package master

import (
	"context"

	"goosefs/internal/wire/pb"
	"goosefs/roles/master/access"
)

// MakeDirectory is CreateDirectory that answers with the directory. The answer is empty if that is gone again.
func (s *writesService) MakeDirectory(ctx context.Context, req *pb.CreateDirectoryPRequest) (*pb.GetStatusPResponse, error) {
	if _, err := s.CreateDirectory(ctx, req); err != nil {
		return nil, err
	}
	grantNew(ctx, s.core, req.GetPath())
	return s.describeChanged(req.GetPath(), true), nil
}

// describeChanged tells a caller what its change has left at a path; nothing if another kind of entry, or none, is there by now.
func (s *fileService) describeChanged(path string, dir bool) *pb.GetStatusPResponse {
	r, err := s.core.Store.Resolve(path)
	if err != nil || r.Inode == nil || r.Inode.Dir != dir {
		return &pb.GetStatusPResponse{}
	}
	info := s.core.FileInfo(r.Inode, r.Path, r.Mount, r.UFSPath)
	access.AddACL(info)
	return &pb.GetStatusPResponse{FileInfo: info}
}
