package master

import (
	"context"

	"goosefs/metastore"
	"goosefs/roles/master/core"

	"google.golang.org/grpc"
)

// explainingMoves has calls that find nothing at a path say if that is because of a move.
func explainingMoves(co *core.Core) []grpc.ServerOption {
	explain := func(ctx context.Context, err error) error {
		if metastore.IsGone(err) {
			if moved := co.CheckExpected(ctx); moved != nil {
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
