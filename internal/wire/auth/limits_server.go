package auth

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// LeastMessage is what clients and workers rely on a server to take.
const LeastMessage = 4 << 20

// ServerOptions have a server keep the limits. They come after those of its gate.
func (l *Limiter) ServerOptions() []grpc.ServerOption {
	options := []grpc.ServerOption{grpc.ChainUnaryInterceptor(l.unary), grpc.ChainStreamInterceptor(l.stream)}
	if l.limits.Message > 0 {
		options = append(options, grpc.MaxRecvMsgSize(max(l.limits.Message, LeastMessage)))
	}
	return options
}

func (l *Limiter) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if !l.early[info.FullMethod] {
		id, _ := Of(ctx)
		p, err := l.enter(ctx, id, kindOf(info.FullMethod, false))
		if err != nil {
			return nil, err
		}
		defer l.leave(p)
	}
	return handler(ctx, req)
}

func (l *Limiter) stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	id, _ := Of(stream.Context())
	p, err := l.enter(stream.Context(), id, kindOf(info.FullMethod, true))
	if err != nil {
		return err
	}
	defer l.leave(p)
	return handler(srv, watched{stream, l})
}

// received counts a message that gRPC has refused for its size.
func (l *Limiter) received(err error) error {
	if err != nil && status.Code(err) == codes.ResourceExhausted {
		l.refused[tooLarge].Add(1)
	}
	return err
}

// watched is a stream whose messages pass [Limiter.received].
type watched struct {
	grpc.ServerStream
	limiter *Limiter
}

func (w watched) RecvMsg(m any) error { return w.limiter.received(w.ServerStream.RecvMsg(m)) }

// Registrar registers services whose calls are admitted before their request is read. gRPC reads it before any interceptor runs, so
// otherwise a request that is large, or never ends, counts for nobody.
func (l *Limiter) Registrar(server grpc.ServiceRegistrar, gate *Gate) grpc.ServiceRegistrar {
	return registrar{server, gate, l}
}

type registrar struct {
	server  grpc.ServiceRegistrar
	gate    *Gate
	limiter *Limiter
}

func (r registrar) RegisterService(desc *grpc.ServiceDesc, service any) {
	l, limited := r.limiter, *desc
	limited.Methods = slices.Clone(desc.Methods)
	for i, m := range desc.Methods {
		method := "/" + desc.ServiceName + "/" + m.MethodName
		k := kindOf(method, false)
		l.early[method] = true
		limited.Methods[i].Handler = func(srv any, ctx context.Context, receive func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
			p, err := l.enter(ctx, r.gate.Caller(ctx, method), k)
			if err != nil {
				return nil, err
			}
			defer l.leave(p)
			return m.Handler(srv, ctx, func(req any) error { return l.received(receive(req)) }, intercept)
		}
	}
	r.server.RegisterService(&limited, service)
}
