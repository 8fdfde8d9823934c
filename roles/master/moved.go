package master

import (
	"context"
	"syscall"

	"goosefs/metastore"
	"goosefs/wire"
	"goosefs/wire/pb"

	"google.golang.org/grpc"
)

// A mount calls by path for a program that means an open file or its working directory. That may be moved while the call is on its way,
// and another may take its name. So the call says what it takes the path for ([wire.Expect]), and is sent back with EREMCHG.

// checkExpected fails if something that the caller expects at a path is elsewhere, or if another directory is there.
func (m *Master) checkExpected(ctx context.Context) error {
	for _, e := range wire.ExpectedBy(ctx) {
		r, err := m.store.Resolve(e.Path)
		if err != nil || r.Inode != nil && r.Inode.FileNumber() == e.Number {
			continue
		}
		if _, err := m.store.File(e.Number); err != nil && (r.Inode == nil || !r.Inode.Dir) {
			continue // it is gone, or is a new file that has lost its name to another before the masters heard of it
		}
		// The answer tells what is not at the path, so the caller must be allowed to look there.
		if err := m.checker.Allow(ctx, &pb.GetStatusPRequest{Path: &e.Path}); err == nil || findsNothing(err) {
			return &metastore.Error{Text: e.Path + " has been moved", Err: pathErr("resolve", e.Path, syscall.EREMCHG)}
		}
	}
	return nil
}

func findsNothing(err error) bool {
	return errnoOf(err) == syscall.ENOENT || errnoOf(err) == syscall.ENOTDIR
}

// explainingMoves has calls that find nothing at a path say if that is because of a move.
func (m *Master) explainingMoves() []grpc.ServerOption {
	explain := func(ctx context.Context, err error) error {
		if findsNothing(err) {
			if moved := m.checkExpected(ctx); moved != nil {
				return moved
			}
		}
		return err
	}
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			reply, err := handler(ctx, req)
			return reply, explain(ctx, err)
		}),
		grpc.ChainStreamInterceptor(func(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
			return explain(stream.Context(), handler(srv, stream))
		}),
	}
}
