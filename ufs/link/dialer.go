package link

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"sync"
	"time"
)

const (
	firstTry = 500 * time.Millisecond // for the chosen address to answer, before the next is tried beside it
	maxNames = 64                     // whose addresses are remembered; redirects may lead to many
)

// Dialer spreads the connections of a [Transport] over the addresses of a name, and keeps them away from those that fail.
type Dialer struct {
	lookup  func(ctx context.Context, network, host string) ([]netip.Addr, error)
	stagger time.Duration // firstTry, except in tests

	mu          sync.Mutex
	turn        int
	resolved    map[string][]netip.Addr // by name
	addresses   failures
	connections map[netip.AddrPort]struct{} // that have failed, by their local end
}

// NewDialer returns a dialer that uses the system's resolver.
func NewDialer() *Dialer {
	return &Dialer{
		lookup: net.DefaultResolver.LookupNetIP, stagger: firstTry,
		resolved: map[string][]netip.Addr{}, addresses: failures{}, connections: map[netip.AddrPort]struct{}{},
	}
}

// Dial is [net.Dialer.DialContext].
func (d *Dialer) Dial(ctx context.Context, dialer *net.Dialer, network, to string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(to)
	if _, named := netip.ParseAddr(host); err != nil || named == nil {
		return dialer.DialContext(ctx, network, to)
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(dialer.Timeout, time.Minute))
	defer cancel()
	order, err := d.resolve(ctx, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	return d.race(order, func(a netip.Addr) (net.Conn, error) {
		return dialer.DialContext(ctx, network, net.JoinHostPort(a.String(), port))
	})
}

func (d *Dialer) resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	all, err := d.lookup(ctx, "ip", host)
	if err != nil {
		return nil, err
	}
	for i, a := range all {
		all[i] = a.Unmap()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.resolved) >= maxNames {
		clear(d.resolved)
	}
	d.resolved[host] = all
	d.turn++
	return dialOrder(time.Now(), all, d.turn, d.addresses), nil
}

// race returns the first connection that is made. Each address is tried when the one before it has failed or is slow.
func (d *Dialer) race(order []netip.Addr, dial func(netip.Addr) (net.Conn, error)) (_ net.Conn, first error) {
	type result struct {
		conn net.Conn
		err  error
	}
	results, over := make(chan result), make(chan struct{})
	defer close(over)
	for started, failed := 0, 0; failed < len(order); {
		if started < len(order) {
			if started > 0 {
				d.avoid(order[started-1])
			}
			go func(a netip.Addr) {
				conn, err := dial(a)
				select {
				case results <- result{conn, err}:
				case <-over:
					if err == nil {
						conn.Close()
					}
				}
			}(order[started])
			started++
		}
		select {
		case r := <-results:
			if r.err == nil {
				return r.conn, nil
			}
			first, failed = cmp.Or(first, r.err), failed+1
		case <-time.After(d.stagger):
		}
	}
	return nil, first
}

func (d *Dialer) avoid(a netip.Addr) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.addresses.add(time.Now(), a)
}

// note takes in whether a request on a connection was served.
func (d *Dialer) note(conn net.Conn, served bool) {
	local, remote := endsOf(conn)
	d.mu.Lock()
	defer d.mu.Unlock()
	if served {
		delete(d.addresses, remote)
		return
	}
	if len(d.connections) >= MaxRequests { // most of them are closed by now
		clear(d.connections)
	}
	d.connections[local] = struct{}{}
	d.addresses.add(time.Now(), remote)
}

// rejects reports whether an idle connection to a host should be closed instead of used.
func (d *Dialer) rejects(conn net.Conn, host string) bool {
	local, remote := endsOf(conn)
	d.mu.Lock()
	defer d.mu.Unlock()
	_, failed := d.connections[local]
	delete(d.connections, local)
	return failed || hasBetter(time.Now(), remote, d.resolved[host], d.addresses)
}

func endsOf(conn net.Conn) (local netip.AddrPort, remote netip.Addr) {
	here, _ := conn.LocalAddr().(*net.TCPAddr)
	there, _ := conn.RemoteAddr().(*net.TCPAddr)
	return here.AddrPort(), there.AddrPort().Addr().Unmap()
}
