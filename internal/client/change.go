package client

import (
	"context"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
)

// Touch makes an empty file at path, which must not exist. Its write type is decided as for [WithDefaultWriteType].
func (f *FS) Touch(ctx context.Context, path string) error {
	kind, err := f.writeType(ctx, path, CreateOptions{Type: f.cfg.Writes, Default: defaultWriteType(ctx)})
	if err != nil {
		return err
	}
	if _, err := f.create(ctx, "touch", path, kind, CreateOptions{Recursive: true}); err != nil {
		return err
	}
	return f.complete(ctx, "touch", path, 0, kind)
}

// Remove removes path from the cache and, unless o.CacheOnly, from the under file system.
func (f *FS) Remove(ctx context.Context, path string, o RemoveOptions) error {
	_, err := f.RemoveTimed(ctx, path, o)
	return err
}

// RemoveTimed is Remove that says when it happened. With o.Quiet that is the modification time that the masters gave the directory.
func (f *FS) RemoveTimed(ctx context.Context, path string, o RemoveOptions) (time.Time, error) {
	req := &pb.DeletePRequest{Path: &path, Options: &pb.DeletePOptions{
		Recursive: &o.Recursive, GoosefsOnly: &o.CacheOnly, Unchecked: &o.Unchecked, CommonOptions: newOperation(),
	}}
	ctx = f.changing(ctx)
	if o.Quiet {
		ctx = f.quietly(ctx)
	}
	var trailer metadata.MD
	_, err := f.files("remove", path).Remove(ctx, req, grpc.Trailer(&trailer))
	return wire.ChangeTime(trailer), err
}

// Free drops the bytes of path from all workers. Names, attributes and the under file system stay. It returns when no
// live worker holds any of it.
func (f *FS) Free(ctx context.Context, path string, recursive bool) error {
	req := &pb.FreePRequest{Path: &path, Options: &pb.FreePOptions{Recursive: &recursive, Forced: proto.Bool(true), CommonOptions: newOperation()}}
	return change(ctx, f.files("free", path).Free, req)
}
