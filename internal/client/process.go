package client

import (
	"context"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/portcheck"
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
	d, err := clusterpb.NewProcessClient(f.toProcess("describe", addr)).Describe(ctx, &clusterpb.DescribeRequest{})
	p := Process{LogLevel: d.GetLogLevel(), Host: d.GetHost()}
	for _, x := range d.GetProperties() {
		p.Properties = append(p.Properties, Property{x.GetName(), x.GetValue(), x.GetSource()})
	}
	return p, err
}

// CheckPorts has the master or worker at addr connect to some host:port of the cluster, or does so itself if addr is empty. closed says why that
// failed, by address. webPort is that of the process at addr; 0 if it has none for other hosts.
func (f *FS) CheckPorts(ctx context.Context, addr string, targets []string) (closed map[string]string, webPort int, err error) {
	if addr == "" {
		network := f.cfg.Network
		if timed, ok := network.(timeoutNetwork); ok { // it would hide that the network has TLS, which web ports lack
			network = timed.Network
		}
		return portcheck.Closed(ctx, network, targets), 0, nil
	}
	reply, err := clusterpb.NewProcessClient(f.toProcess("check ports", addr)).CheckPorts(ctx, &clusterpb.CheckPortsRequest{Addresses: targets})
	return reply.GetClosed(), int(reply.GetWebPort()), err
}

// SetLogLevel changes what the master or worker at addr logs, until it is started again. It returns the level before.
func (f *FS) SetLogLevel(ctx context.Context, addr, level string) (was string, err error) {
	reply, err := clusterpb.NewProcessClient(f.toProcess("log level", addr)).SetLogLevel(ctx, &clusterpb.SetLogLevelRequest{Level: level})
	return reply.GetWas(), err
}

// toProcess calls one process, whatever it is.
func (f *FS) toProcess(op, addr string) unaryConn {
	return func(ctx context.Context, call unaryCall) (struct{}, error) {
		ctx, cancel := context.WithTimeout(ctx, processWithin)
		defer cancel()
		conn, err := f.cfg.dial(addr) // those to masters would refuse a worker's certificate
		if err == nil {
			defer conn.Close()
			_, err = call(ctx, conn)
		}
		return struct{}{}, wire.FromStatus(op, addr, err)
	}
}
