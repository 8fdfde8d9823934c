package client

import (
	"context"
	"errors"

	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
)

// unaryConn is a connection for generated clients. It runs each unary call on connections of its choice, one after the other.
type unaryConn func(ctx context.Context, call unaryCall) (struct{}, error)

type unaryCall = func(context.Context, *grpc.ClientConn) (struct{}, error)

func (run unaryConn) Invoke(ctx context.Context, method string, req, reply any, options ...grpc.CallOption) error {
	_, err := run(ctx, func(ctx context.Context, conn *grpc.ClientConn) (struct{}, error) {
		return struct{}{}, conn.Invoke(ctx, method, req, reply, options...)
	})
	return err
}

// NewStream fails: a standby refuses a stream only when it is read, so the reading must happen inside [callLeader].
func (unaryConn) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, errors.ErrUnsupported
}

// toLeader sends calls through [callLeader]. Their errors name op and path.
func (f *FS) toLeader(op, path string) unaryConn {
	return func(ctx context.Context, call unaryCall) (struct{}, error) { return callLeader(ctx, f, op, path, call) }
}

// toMaster sends calls through [callMaster].
func (f *FS) toMaster(addr string) unaryConn {
	return func(ctx context.Context, call unaryCall) (struct{}, error) {
		return callMaster(ctx, f.masters, addr, call)
	}
}

// files returns the leader's file service.
func (f *FS) files(op, path string) pb.FileSystemMasterClientServiceClient {
	return pb.NewFileSystemMasterClientServiceClient(f.toLeader(op, path))
}

// change runs a call that answers nothing but that it was done.
func change[Request, Reply any](ctx context.Context, call func(context.Context, Request, ...grpc.CallOption) (Reply, error), req Request) error {
	_, err := call(ctx, req)
	return err
}
