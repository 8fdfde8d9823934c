// Package portcheck finds ports of masters and workers that refuse or drop connections. A host's firewall does not apply to the host itself, so
// doctor has the processes of a cluster check each other.
package portcheck

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/wire"
)

// dialWithin lets one lost packet be sent again.
const dialWithin = 2500 * time.Millisecond

// Unresolved is the reason for a host whose name is not known.
const Unresolved = "the name does not resolve"

// Closed connects to each address, and sends nothing. It returns why that failed, by address. A failure that says nothing of the port is left out.
func Closed(ctx context.Context, network wire.Network, addrs []string) map[string]string {
	if secured, ok := network.(*wire.TLS); ok {
		network = secured.Network
	}
	var mu sync.Mutex
	var dials sync.WaitGroup
	closed := make(map[string]string)
	for _, addr := range addrs {
		dials.Go(func() {
			soon, cancel := context.WithTimeout(ctx, dialWithin)
			defer cancel()
			conn, err := network.Dial(soon, addr)
			if err == nil {
				conn.Close()
			} else if why := reason(err); why != "" && ctx.Err() == nil {
				mu.Lock()
				defer mu.Unlock()
				closed[addr] = why
			}
		})
	}
	dials.Wait()
	return closed
}

func reason(err error) string {
	if _, unresolved := errors.AsType[*net.DNSError](err); unresolved {
		return Unresolved
	}
	errno, _ := errors.AsType[syscall.Errno](err)
	switch errno {
	case syscall.EMFILE, syscall.ENFILE, syscall.EADDRNOTAVAIL: // this host is short of something
		return ""
	case 0, syscall.ETIMEDOUT:
		return "no answer"
	}
	return errno.Error()
}

// Prober is a master or worker that checks ports when asked. Anybody may ask, so it connects only to those of its cluster. The zero value checks none.
type Prober struct {
	Role    conf.Role
	Network wire.Network
	Known   func(context.Context) []string // the addresses of masters, journals and workers
}

// Closed is [Closed] for those addresses that are known, or are web ports of known hosts by the configuration c, which may be nil.
func (p Prober) Closed(ctx context.Context, c *conf.Conf, addrs []string) map[string]string {
	if len(addrs) == 0 || p.Known == nil {
		return nil
	}
	allowed := make(map[string]bool)
	for _, addr := range p.Known(ctx) {
		allowed[addr] = true
		if host, _, err := net.SplitHostPort(addr); err == nil && c != nil {
			allowed[wire.HostPort(host, c.Int("goosefs.master.web.port"))] = true
			allowed[wire.HostPort(host, c.Int("goosefs.worker.web.port"))] = true
		}
	}
	addrs = slices.Compact(slices.Sorted(slices.Values(addrs)))
	return Closed(ctx, p.Network, slices.DeleteFunc(addrs, func(addr string) bool { return !allowed[addr] }))
}

// WebPort returns the process's own; 0 if it has none, or has it at another address than its other ports.
func (p Prober) WebPort(c *conf.Conf) int {
	if c == nil || p.Role == "" {
		return 0
	}
	prefix := "goosefs." + string(p.Role)
	if bind := c.String(prefix + ".web.bind.host"); bind != c.String(prefix+".bind.host") && !net.ParseIP(bind).IsUnspecified() {
		return 0
	}
	return c.Int(prefix + ".web.port")
}
