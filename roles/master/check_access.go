package master

import (
	"context"

	"goosefs/internal/wire/pb"
)

// CheckAccess says whether the caller has rights of a path. While permissions are off, everybody has all rights of what exists.
// While they are on, package access checks the call.
func (s *fileService) CheckAccess(ctx context.Context, req *pb.CheckAccessPRequest) (*pb.CheckAccessPResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	r, err := s.core.Metadata.Stat(ctx, req.GetPath(), s.core.MaxAgeFor(req.GetPath(), req.GetOptions().GetCommonOptions()))
	if err == nil && r.Inode == nil {
		err = r.Absent("access")
	}
	return &pb.CheckAccessPResponse{}, err
}
