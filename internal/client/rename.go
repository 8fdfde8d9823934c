package client

import (
	"context"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
)

// Rename moves src to dst, which must not exist.
func (f *FS) Rename(ctx context.Context, src, dst string) error {
	return f.renameBy(ctx, src, dst, false, plainRename)
}

// Replace is Rename to a name that may be taken: what has it is replaced in the same step, a directory only by a directory, and
// only if it is empty.
func (f *FS) Replace(ctx context.Context, src, dst string) error {
	return f.renameBy(ctx, src, dst, true, plainRename)
}

// RenameFile is Rename, or Replace, of what is not a directory, and tells what has the new name. The Info is zero if the masters do not
// say. The [Session] need not hear of it, if there is only one.
func (f *FS) RenameFile(ctx context.Context, src, dst string, replace bool) (info Info, err error) {
	err = f.renameBy(f.quietly(ctx), src, dst, replace, func(ctx context.Context, conn *grpc.ClientConn, req *pb.RenamePRequest) error {
		reply, err := clusterpb.NewWritesClient(conn).RenameFile(ctx, req)
		if reply.GetFileInfo() != nil {
			info = infoOf(reply.GetFileInfo())
		}
		return err
	})
	return info, err
}

func plainRename(ctx context.Context, conn *grpc.ClientConn, req *pb.RenamePRequest) error {
	_, err := pb.NewFileSystemMasterClientServiceClient(conn).Rename(ctx, req)
	return err
}

func (f *FS) renameBy(ctx context.Context, src, dst string, replace bool, call func(context.Context, *grpc.ClientConn, *pb.RenamePRequest) error) error {
	req := &pb.RenamePRequest{Path: &src, DstPath: &dst, Options: &pb.RenamePOptions{CommonOptions: newOperation()}}
	if replace {
		req.Options.Replace = &replace
	}
	ctx = f.changing(ctx)
	_, err := callLeader(ctx, f, "rename", src, func(ctx context.Context, conn *grpc.ClientConn) (struct{}, error) {
		return struct{}{}, call(ctx, conn, req)
	})
	return err
}
