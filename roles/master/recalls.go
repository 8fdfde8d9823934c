package master

import (
	"context"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/roles/master/core"
	"goosefs/roles/master/sessions"

	"google.golang.org/grpc"
)

// recalling has each call recall the trees that it concerns, before its permissions are checked on them.
func recalling(co *core.Core) []grpc.ServerOption {
	return checkingRequests(func(ctx context.Context, req any) error { return co.RecallFor(ctx, sessions.RecallScopeOf(req)) })
}

// checkingRequests runs check before the handler of each request that may name paths.
func checkingRequests(check func(ctx context.Context, req any) error) []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			if err := check(ctx, req); err != nil {
				return nil, err
			}
			return handler(ctx, req)
		}),
		grpc.ChainStreamInterceptor(func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
			if m := info.FullMethod; m == pb.FileSystemMasterClientService_ListStatus_FullMethodName || m == clusterpb.Admin_SendBackup_FullMethodName {
				stream = checkedStream{stream, check}
			}
			return handler(srv, stream)
		}),
	}
}

type checkedStream struct {
	grpc.ServerStream
	check func(ctx context.Context, req any) error
}

// RecvMsg implements [grpc.ServerStream].
func (s checkedStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	return s.check(s.Context(), m)
}
