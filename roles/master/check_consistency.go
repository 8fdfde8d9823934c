package master

import (
	"context"
	"slices"
	"syscall"

	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/metasync"
)

// mostInconsistent is how many paths one answer names.
const mostInconsistent = 10_000

// CheckConsistency names what the namespace knows otherwise than the under file system has it, at a path and below. It
// changes nothing. What was never listed is not missed.
func (s *fileService) CheckConsistency(ctx context.Context, req *pb.CheckConsistencyPRequest) (*pb.CheckConsistencyPResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	r, err := s.core.Metadata.Stat(ctx, req.GetPath(), metasync.AnyAge)
	if err != nil {
		return nil, err
	}
	if r.Inode == nil {
		return nil, r.Absent("check")
	}
	var wrong []string
	err = s.core.Metadata.Check(ctx, r, func(p string) error {
		if len(wrong) == mostInconsistent {
			return metastore.NewError("check", p, syscall.E2BIG,
				"More than 10000 paths are inconsistent: check smaller directories, or bring all up to date by goosefs fs loadMetadata -R -F")
		}
		wrong = append(wrong, p)
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.Sort(wrong)
	return &pb.CheckConsistencyPResponse{InconsistentPaths: wrong}, nil
}
