package client

import (
	"context"
	"fmt"

	"goosefs/internal/wire/clusterpb"
)

// CheckFile tells a worker whether one of its callers may use a file.
func (f *FS) CheckFile(ctx context.Context, req *clusterpb.CheckFileRequest) error {
	return change(ctx, clusterpb.NewAccessClient(f.toLeader("access", fmt.Sprint("file ", req.GetFileId()))).CheckFile, req)
}
