package client

import (
	"context"

	"goosefs/internal/wire/pb"
)

// CheckConsistency names what the masters know otherwise than the under file system has it, at path and below. Nothing is
// changed: a look with [StatOptions].Sync brings the masters up to date.
func (f *FS) CheckConsistency(ctx context.Context, path string) ([]string, error) {
	reply, err := f.files("check consistency", path).CheckConsistency(ctx, &pb.CheckConsistencyPRequest{Path: &path})
	return reply.GetInconsistentPaths(), err
}
