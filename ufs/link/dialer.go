package link

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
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

// avoidFor is how long an address that has failed gets no request, unless it answers one that is under way.
const avoidFor = 10 * time.Second

// failures holds when each of some addresses last failed.
type failures map[netip.Addr]time.Time

func (f failures) add(now time.Time, key netip.Addr) {
	maps.DeleteFunc(f, func(other netip.Addr, _ time.Time) bool { return !f.has(now, other) })
	f[key] = now
}

func (f failures) has(now time.Time, key netip.Addr) bool {
	at, found := f[key]
	return found && now.Sub(at) < avoidFor
}

// dialOrder decides in which order a new connection tries the addresses of a name, given in the resolver's order. Each address of a store
// is another server, so those of the preferred family take turns. Those that have failed come last, the latest failure at the end.
func dialOrder(now time.Time, resolved []netip.Addr, turn int, failed failures) []netip.Addr {
	var preferred, other, avoided []netip.Addr
	for _, a := range resolved {
		switch {
		case failed.has(now, a):
			avoided = append(avoided, a)
		case a.Is4() == resolved[0].Is4():
			preferred = append(preferred, a)
		default:
			other = append(other, a)
		}
	}
	slices.SortFunc(preferred, netip.Addr.Compare) // the resolver may rotate them, too
	slices.SortFunc(avoided, func(a, b netip.Addr) int { return failed[a].Compare(failed[b]) })
	first := turn % max(1, len(preferred))
	return slices.Concat(preferred[first:], preferred[:first], other, avoided)
}

// hasBetter reports whether an address has failed, and another of the same name has not, or failed earlier.
func hasBetter(now time.Time, a netip.Addr, resolved []netip.Addr, failed failures) bool {
	return failed.has(now, a) && slices.ContainsFunc(resolved, func(other netip.Addr) bool {
		return other.Is4() == a.Is4() && failed[other].Before(failed[a])
	})
}

// An under file system must not connect to the IP addresses that answer with a host's credentials.

// AddressRule says what one mount may connect to: all but the reserved addresses and those that Deny names, and in any case what
// Allow names. It is asked at each dial, for the address that is really dialled, so neither a redirect nor a name that
// resolves differently the second time gets around it.
type AddressRule struct {
	Allow, Deny []netip.Prefix

	// Configured is true for an endpoint that an administrator has named, as opposed to one that a server has led to. It may be
	// link-local: inside Tencent's cloud, COS and STS are. The addresses of metadata services stay reserved.
	Configured bool
}

// reserved are the addresses at which no dataset lives: those of metadata services, which answer with a host's credentials, and
// those that name no single host.
func reserved() []netip.Prefix {
	return []netip.Prefix{
		netip.MustParsePrefix("169.254.169.254/32"),  // the metadata service of most clouds
		netip.MustParsePrefix("169.254.169.252/32"),  // GKE's
		netip.MustParsePrefix("169.254.170.2/32"),    // the agent of ECS
		netip.MustParsePrefix("169.254.170.23/32"),   // EKS Pod Identity
		netip.MustParsePrefix("169.254.0.23/32"),     // Tencent's
		netip.MustParsePrefix("169.254.10.10/32"),    // Tencent's
		netip.MustParsePrefix("169.254.42.42/32"),    // Scaleway's
		netip.MustParsePrefix("100.100.100.200/32"),  // Alibaba's
		netip.MustParsePrefix("168.63.129.16/32"),    // Azure's
		netip.MustParsePrefix("192.0.0.192/32"),      // Oracle's
		netip.MustParsePrefix("fd00:ec2::254/128"),   // Amazon's
		netip.MustParsePrefix("fd00:ec2::23/128"),    // EKS Pod Identity
		netip.MustParsePrefix("fd20:ce::254/128"),    // Google's
		netip.MustParsePrefix("fe80::a9fe:a9fe/128"), // OpenStack's
		netip.MustParsePrefix("0.0.0.0/8"),           // "this host"
		netip.MustParsePrefix("224.0.0.0/4"),         // multicast
		netip.MustParsePrefix("255.255.255.255/32"),  // broadcast
		netip.MustParsePrefix("::/128"),              // unspecified
		netip.MustParsePrefix("ff00::/8"),            // multicast
	}
}

// LoopbackAddresses and Private are what Deny may name to keep a mount out of this host and its networks.
func LoopbackAddresses() []netip.Prefix {
	return []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128")}
}

// PrivateAddresses are the networks of RFC 1918, RFC 6598 and RFC 4193.
func PrivateAddresses() []netip.Prefix {
	return []netip.Prefix{
		netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("172.16.0.0/12"),
		netip.MustParsePrefix("192.168.0.0/16"), netip.MustParsePrefix("100.64.0.0/10"),
		netip.MustParsePrefix("fc00::/7"),
	}
}

// DeniedAddress is the error of a dial that a Rule refused.
type DeniedAddress struct{ ip netip.Addr }

func (d *DeniedAddress) Error() string { return fmt.Sprintf("connections to %s are not allowed", d.ip) }

// Permit decides about one address.
func (r AddressRule) Permit(ip netip.Addr) error {
	for _, form := range forms(ip) {
		if contains(r.Allow, form) {
			return nil
		}
		if contains(r.Deny, form) || contains(reserved(), form) || form.IsLinkLocalUnicast() && !r.Configured {
			return &DeniedAddress{ip}
		}
	}
	return nil
}

// forms are the addresses that ip stands for: itself, and an IPv4 address carried
// inside an IPv6 one (mapped, NAT64, 6to4).
func forms(ip netip.Addr) []netip.Addr {
	ip = ip.WithZone("").Unmap()
	if ip.Is4() {
		return []netip.Addr{ip}
	}
	b := ip.As16()
	switch {
	case netip.MustParsePrefix("64:ff9b::/96").Contains(ip), netip.MustParsePrefix("::/96").Contains(ip) && ip != netip.IPv6Loopback() && !ip.IsUnspecified():
		return []netip.Addr{ip, netip.AddrFrom4([4]byte(b[12:16]))}
	case netip.MustParsePrefix("2002::/16").Contains(ip):
		return []netip.Addr{ip, netip.AddrFrom4([4]byte(b[2:6]))}
	}
	return []netip.Addr{ip}
}

func contains(prefixes []netip.Prefix, ip netip.Addr) bool {
	for _, p := range prefixes {
		if p.Contains(ip) {
			return true
		}
	}
	return false
}

// Control is a net.Dialer's Control.
func (r AddressRule) Control(_, address string, _ syscall.RawConn) error {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return err
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return err
	}
	return r.Permit(ip)
}
