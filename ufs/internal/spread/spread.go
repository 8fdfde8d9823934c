// Package spread distributes the connections to a store over its addresses.
package spread

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"
)

// firstTry is how long the chosen address has to answer before all are tried in their order.
const firstTry = 500 * time.Millisecond

// Dialer connects to the addresses of a name in turn, where a plain dialer takes the first that answers. Each address of a store is
// another server, with its own link. The zero value is ready.
type Dialer struct {
	turn atomic.Uint32
	// lookup stands in for the resolver in tests.
	lookup func(host string) []netip.Addr
}

// Dial is [net.Dialer.DialContext].
func (s *Dialer) Dial(ctx context.Context, dialer *net.Dialer, network, to string) (net.Conn, error) {
	host, port, _ := net.SplitHostPort(to) // the dialer reports what is wrong
	if all := s.addresses(ctx, dialer, host); len(all) > 1 {
		try, cancel := context.WithTimeout(ctx, firstTry)
		defer cancel()
		if conn, err := dialer.DialContext(try, network, net.JoinHostPort(all[s.turn.Add(1)%uint32(len(all))].Unmap().String(), port)); err == nil {
			return conn, nil
		}
	}
	return dialer.DialContext(ctx, network, to)
}

// addresses returns those of the family that the resolver prefers, in an order that does not depend on its rotation.
func (s *Dialer) addresses(ctx context.Context, dialer *net.Dialer, host string) (all []netip.Addr) {
	if s.lookup != nil {
		return s.lookup(host)
	}
	ctx, cancel := context.WithTimeout(ctx, firstTry)
	defer cancel()
	if all, _ = cmp.Or(dialer.Resolver, net.DefaultResolver).LookupNetIP(ctx, "ip", host); len(all) == 0 {
		return nil
	}
	v4 := all[0].Unmap().Is4()
	all = slices.DeleteFunc(all, func(a netip.Addr) bool { return a.Unmap().Is4() != v4 })
	slices.SortFunc(all, netip.Addr.Compare)
	return all
}
