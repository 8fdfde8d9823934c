package client

import (
	"context"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// Mkdir makes the directory path, here and, unless o.CacheOnly, in the under file system.
func (f *FS) Mkdir(ctx context.Context, path string, o MkdirOptions) error {
	req := f.mkdirRequest(path, o)
	ctx = f.changing(ctx)
	if o.CacheOnly {
		ctx = wire.WithWriteWish(ctx, wire.WriteWish{Chosen: pb.WritePType_MUST_CACHE})
	}
	return change(ctx, f.files("mkdir", path).CreateDirectory, req)
}

// NewDirectory is Mkdir of one directory that must not exist, and tells what was made. The Info is zero if the masters do not say.
// The [Session] need not hear of it, if there is only one.
func (f *FS) NewDirectory(ctx context.Context, path string, mode uint32) (Info, error) {
	req := f.mkdirRequest(path, MkdirOptions{Mode: mode})
	reply, err := callLeader(f.changing(f.quietly(ctx)), f, "mkdir", path, func(ctx context.Context, conn *grpc.ClientConn) (*pb.GetStatusPResponse, error) {
		var trailer metadata.MD
		reply, err := clusterpb.NewWritesClient(conn).MakeDirectory(ctx, req, grpc.Trailer(&trailer))
		wire.ReceiveGrant(ctx, trailer)
		return reply, err
	})
	if err != nil || reply.GetFileInfo() == nil {
		return Info{}, err
	}
	return infoOf(reply.GetFileInfo()), nil
}

func (f *FS) mkdirRequest(path string, o MkdirOptions) *pb.CreateDirectoryPRequest {
	if o.Mode == 0 {
		o.Mode = 0o777 &^ f.cfg.Umask
	}
	write := pb.WritePType_CACHE_THROUGH
	if o.CacheOnly || f.cfg.Writes.cacheOnly() {
		write = pb.WritePType_MUST_CACHE
	}
	return &pb.CreateDirectoryPRequest{Path: &path, Options: &pb.CreateDirectoryPOptions{
		Recursive: &o.Recursive, AllowExists: &o.AllowExists, Mode: modeOf(o.Mode),
		WriteType: &write, CommonOptions: newOperation(),
	}}
}

// quietly is the context of a change that the mount of a [Session] makes itself.
func (f *FS) quietly(ctx context.Context) context.Context {
	if f.watches.Load() != 1 {
		return ctx
	}
	return wire.Quietly(ctx)
}
