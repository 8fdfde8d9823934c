package auth

import (
	"context"
	"encoding/json"
	"net"

	"goosefs/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// visitorKey is the metadata in which a call names its visitor, and the header with which the server says that it has understood.
const visitorKey = "goosefs-visitor-bin"

// Anonymous is who would make a call over this TCP connection without a session or a certificate.
func (o Options) Anonymous(local, remote *net.TCPAddr) (Identity, error) {
	from, err := origin{from: bare(remote).Addr()}, error(nil)
	if !o.NoKernel {
		if from, err = tcpOrigin(bare(local), bare(remote)); err != nil {
			return Identity{}, err
		}
	}
	return o.identify(from, claim{})
}

// visitorOf is whose rights count in a call: those of the visitor that it names, or else the caller's. Only a caller that may be a
// master can name one, and such a caller could give any name anyway.
func (o Options) visitorOf(ctx context.Context, caller Identity) (Identity, error) {
	named := metadata.ValueFromIncomingContext(ctx, visitorKey)
	if len(named) == 0 {
		return caller, nil
	}
	var id Identity
	if !caller.ActsAs(Master) || json.Unmarshal([]byte(named[0]), &id) != nil {
		return Identity{}, refuse("only a master calls for a visitor of its console")
	}
	if id.By = caller.By; !caller.Verified() { // its word proves nothing
		id = Identity{User: id.User, By: id.By, Limited: id.Limited}
	}
	_ = grpc.SetHeader(ctx, metadata.Pairs(visitorKey, "")) // without it, the caller drops the answer
	return Superusers{User: o.Superuser, Group: o.Supergroup, Groups: o.Groups}.Settle(id), nil
}

// ForVisitor has a master make each call of a connection in the place of a visitor of its console. An older server ignores that, and
// answers as it would answer the master: then the call fails. So do streams.
func ForVisitor(id Identity) []grpc.DialOption {
	named, _ := json.Marshal(id) // strings and numbers
	unary := func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
		var header metadata.MD
		err := invoke(metadata.AppendToOutgoingContext(ctx, visitorKey, string(named)), method, req, reply, cc, append(options, grpc.Header(&header))...)
		switch status.Code(err) {
		case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled, codes.Unauthenticated, codes.ResourceExhausted: // no answer
			return err
		}
		if len(header.Get(visitorKey)) > 0 {
			return err
		}
		if filled, ok := reply.(interface{ Reset() }); ok {
			filled.Reset()
		}
		return status.Error(codes.Unimplemented, "the master that was asked is too old for the console: upgrade it")
	}
	stream := func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
		if method != pb.SaslAuthenticationService_Authenticate_FullMethodName {
			return nil, status.Error(codes.Unimplemented, "no stream is opened for a visitor of the console")
		}
		return open(ctx, desc, cc, method, options...)
	}
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(unary), grpc.WithChainStreamInterceptor(stream)}
}
