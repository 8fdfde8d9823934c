package client

import (
	"context"

	"goosefs/internal/wire/pb"
)

// SetXattr gives path extended attributes, which [Info] has then, and takes others away. The masters have some of their own, which
// cannot be set: EPERM.
func (f *FS) SetXattr(ctx context.Context, path string, set map[string][]byte, remove ...string) error {
	req := &pb.SetAttributePRequest{Path: &path, Options: &pb.SetAttributePOptions{SetXattr: set, RemoveXattr: remove, CommonOptions: newOperation()}}
	return change(ctx, f.files("setxattr", path).SetAttribute, req)
}
