package wire

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"syscall"
)

// ReservedPorts is the number of ports that only root can bind.
const ReservedPorts = 1024

// firstSourcePort leaves out the reserved ports of well-known services, as the client of NFS does.
const firstSourcePort = 665

// Lookup returns the IP addresses of a host.
func (n TCP) Lookup(host string) ([]string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupLimit)
	defer cancel()
	host, _, _ = net.SplitHostPort(n.qualify(n.Resolve(net.JoinHostPort(host, "0"))))
	found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	addrs := make([]string, len(found))
	for i, a := range found {
		addrs[i] = a.Unmap().WithZone("").String()
	}
	return addrs, err
}

// Lookup returns the IP addresses of a host; none unless the network below is [TCP].
func (n *TLS) Lookup(host string) ([]string, error) {
	if tcp, is := n.Network.(TCP); is {
		return tcp.Lookup(host)
	}
	return nil, nil
}

// From returns a network whose connections come from an address of host, where this machine has one that reaches the server. If reserved is
// set, they come from a reserved port.
func (n TCP) From(host string, reserved bool) Network { return sourced{n, host, reserved} }

type sourced struct {
	TCP
	host     string
	reserved bool
}

func (n sourced) Dial(ctx context.Context, addr string) (conn net.Conn, err error) {
	own, _ := n.Lookup(n.host)
	for _, source := range append(own, "") { // the last leaves the address to the kernel
		if conn, err = n.dialFrom(ctx, net.ParseIP(source), addr); err == nil {
			break
		}
	}
	return conn, err
}

func (n sourced) dialFrom(ctx context.Context, source net.IP, addr string) (net.Conn, error) {
	for tries := 1; ; tries++ {
		local := &net.TCPAddr{IP: source}
		if n.reserved {
			local.Port = firstSourcePort + rand.N(ReservedPorts-firstSourcePort)
		}
		conn, err := (&net.Dialer{LocalAddr: local}).DialContext(ctx, "tcp", n.qualify(n.Resolve(addr)))
		if err == nil {
			_ = conn.(*net.TCPConn).SetLinger(0) // so that the port is free at once: there are few
		}
		if !errors.Is(err, syscall.EADDRINUSE) || tries == 16 {
			return conn, err
		}
	}
}
