package history

import (
	"context"

	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// Guard makes a server refuse calls that are pinned to another history.
//
// A worker changes its history while calls run. So a call is checked again for each message that it receives or sends: what it has read
// in the new history never reaches its caller, and a write ends before it is committed.
type Guard struct {
	// Own returns the server's history. It changes before anything of the new history can be found.
	Own func() Name
	// Defer, if set, may return another error in place of a refusal. A master that does not lead must not declare a history ended: it may
	// be left over from an older cluster.
	Defer func() error
}

// ServerOptions returns the interceptors that enforce the guard.
func (g Guard) ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{grpc.ChainUnaryInterceptor(g.unary), grpc.ChainStreamInterceptor(g.stream)}
}

func (g Guard) check(pins []string) error {
	for _, pin := range pins {
		own := g.Own()
		if own.Matches(Name(pin)) {
			continue
		}
		if g.Defer != nil {
			if err := g.Defer(); err != nil {
				return err
			}
		}
		return refusal(own)
	}
	return nil
}

func (g Guard) unary(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	pins := metadata.ValueFromIncomingContext(ctx, header)
	if err := g.check(pins); err != nil {
		return nil, err
	}
	reply, err := handler(ctx, req)
	if refused := g.check(pins); refused != nil {
		return nil, refused
	}
	return reply, err
}

func (g Guard) stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	pins := metadata.ValueFromIncomingContext(stream.Context(), header)
	if len(pins) == 0 || info.FullMethod == pb.SaslAuthenticationService_Authenticate_FullMethodName { // a login serves calls of any history
		return handler(srv, stream)
	}
	if err := g.check(pins); err != nil {
		return err
	}
	err := handler(srv, guardedStream{stream, g, pins})
	if refused := g.check(pins); refused != nil {
		return refused
	}
	return err
}

// guardedStream is a stream whose messages pass only while the server is in the caller's history.
type guardedStream struct {
	grpc.ServerStream
	guard Guard
	pins  []string
}

// SendMsg implements [grpc.ServerStream].
func (s guardedStream) SendMsg(m any) error {
	if err := s.guard.check(s.pins); err != nil {
		return err
	}
	return s.ServerStream.SendMsg(m)
}

// RecvMsg implements [grpc.ServerStream].
func (s guardedStream) RecvMsg(m any) error {
	err := s.ServerStream.RecvMsg(m)
	if refused := s.guard.check(s.pins); refused != nil {
		return refused
	}
	return err
}

// PinAll returns the options of a connection that pins each of its calls to the history that own returns.
func PinAll(own func() string) []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, o ...grpc.CallOption) error {
			return invoke(Pin(ctx, own()), method, req, reply, cc, o...)
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, o ...grpc.CallOption) (grpc.ClientStream, error) {
			return open(Pin(ctx, own()), desc, cc, method, o...)
		}),
	}
}
