package metrics

import (
	"context"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/meter"
	"goosefs/internal/wire"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Calls counts the calls that the gRPC servers of a process answer. The zero value is ready.
type Calls struct {
	took   meter.ByName // by full method
	failed sync.Map     // numbers, by failure
}

type failure struct {
	method string // in full
	code   codes.Code
}

// ServerOptions have a server's calls counted. They come before others that may refuse calls.
func (c *Calls) ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			began := time.Now()
			resp, err := handler(ctx, req)
			c.ended(info.FullMethod, began, err)
			return resp, err
		}),
		grpc.ChainStreamInterceptor(func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
			began := time.Now()
			err := handler(srv, stream)
			c.ended(info.FullMethod, began, err)
			return err
		}),
	}
}

func (c *Calls) ended(method string, began time.Time, err error) {
	c.took.Of(method).Observe(time.Since(began))
	if err == nil {
		return
	}
	key := failure{method, status.Code(wire.Status(err))}
	n, known := c.failed.Load(key)
	if !known {
		n, _ = c.failed.LoadOrStore(key, new(atomic.Int64))
	}
	n.(*atomic.Int64).Add(1)
}

// Count is how many calls of a method there were, and how many of them did what was asked. A call that another process is to
// answer is none.
func (c *Calls) Count(method string) (all, succeeded int64) {
	all = int64(c.took.Read(method).Count)
	succeeded = all
	c.failed.Range(func(key, n any) bool {
		if f := key.(failure); f.method == method {
			succeeded -= n.(*atomic.Int64).Load()
			if f.code == codes.Unavailable {
				all -= n.(*atomic.Int64).Load()
			}
		}
		return true
	})
	return max(0, all), max(0, succeeded)
}

// Tell writes all that was counted.
func (c *Calls) Tell(p *Page) {
	for method, d := range c.took.All() {
		service, name := split(method)
		p.Histogram("goosefs_rpc_duration_seconds", "Time that a call took; of a stream, until it ended.", d, "service", service, "method", name)
	}
	c.failed.Range(func(key, n any) bool {
		service, name := split(key.(failure).method)
		p.Counter("goosefs_rpc_failures_total", "Calls that ended with an error, by gRPC's code; NotFound is one, too.",
			float64(n.(*atomic.Int64).Load()), "service", service, "method", name, "code", key.(failure).code.String())
		return true
	})
}

// split gives the service, without its package, and the method of a full name: /package.Service/Method.
func split(method string) (service, name string) {
	service, name = path.Split(method)
	service = path.Base(service)
	return service[strings.LastIndexByte(service, '.')+1:], name
}
