package client

import (
	"context"

	"goosefs/internal/wire/pb"
)

// UFSMode says what may be done with an under file system.
type UFSMode = pb.UfsPMode

// The modes.
const (
	UFSNoAccess  = pb.UfsPMode_NO_ACCESS
	UFSReadOnly  = pb.UfsPMode_READ_ONLY
	UFSReadWrite = pb.UfsPMode_READ_WRITE
)

// SetUFSMode says what may be done with the under file system at the URI ufs, through all of its mounts.
func (f *FS) SetUFSMode(ctx context.Context, ufs string, mode UFSMode) error {
	req := &pb.UpdateUfsModePRequest{UfsPath: &ufs, Options: &pb.UpdateUfsModePOptions{UfsMode: &mode}}
	return change(ctx, f.files("ufs mode", ufs).UpdateUfsMode, req)
}

// StateLockHolders names what holds up all changes of the namespace.
func (f *FS) StateLockHolders(ctx context.Context) (holders []string, err error) {
	reply, err := f.files("state lock", "/").GetStateLockHolders(ctx, &pb.GetStateLockHoldersPRequest{})
	return reply.GetThreads(), err
}
