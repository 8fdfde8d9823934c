package client

import (
	"context"
	"time"

	"goosefs/wire"
	"goosefs/wire/clusterpb"

	"google.golang.org/grpc"
)

// processWithin is how long one process may take to answer about itself.
const processWithin = 5 * time.Second

// Process is what a master or worker says of itself.
type Process struct {
	Properties []Property // by name; secret values are masked
	LogLevel   string
	Host       []byte // JSON of what it finds on its host, see package hostcheck
}

// Property is a property of a process's configuration.
type Property struct{ Name, Value, Source string }

// Process asks the master or worker at addr, host:port, about itself.
func (f *FS) Process(ctx context.Context, addr string) (Process, error) {
	return callProcess(ctx, f, "describe", addr, func(ctx context.Context, conn *grpc.ClientConn) (Process, error) {
		d, err := clusterpb.NewProcessClient(conn).Describe(ctx, &clusterpb.DescribeRequest{})
		p := Process{LogLevel: d.GetLogLevel(), Host: d.GetHost()}
		for _, x := range d.GetProperties() {
			p.Properties = append(p.Properties, Property{x.GetName(), x.GetValue(), x.GetSource()})
		}
		return p, err
	})
}

// SetLogLevel changes what the master or worker at addr logs, until it is started again. It returns the level before.
func (f *FS) SetLogLevel(ctx context.Context, addr, level string) (was string, err error) {
	return callProcess(ctx, f, "log level", addr, func(ctx context.Context, conn *grpc.ClientConn) (string, error) {
		reply, err := clusterpb.NewProcessClient(conn).SetLogLevel(ctx, &clusterpb.SetLogLevelRequest{Level: level})
		return reply.GetWas(), err
	})
}

// callProcess calls one process, whatever it is.
func callProcess[T any](ctx context.Context, f *FS, op, addr string, call func(context.Context, *grpc.ClientConn) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, processWithin)
	defer cancel()
	var none T
	conn, err := f.cfg.dial(addr) // those to masters would refuse a worker's certificate
	if err != nil {
		return none, wire.FromStatus(op, addr, err)
	}
	defer conn.Close()
	reply, err := call(ctx, conn)
	if err != nil {
		return none, wire.FromStatus(op, addr, err)
	}
	return reply, nil
}
