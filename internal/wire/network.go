package wire

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"sort"
	"strings"
	"time"
)

// A Network makes connections between named hosts.
type Network interface {
	// Listen announces on addr, host:port. An empty host is every address of this machine.
	Listen(addr string) (net.Listener, error)
	// Dial connects to addr. It ends with ctx.
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

// TCP is the network of the machine. Hosts maps names to IP addresses ahead of DNS and /etc/hosts.
type TCP struct {
	Hosts   map[string]string
	Domain  string        // is added to the other names that it dials, if they have no dot
	Timeout time.Duration // of one attempt to connect; 3 s if 0
	Log     *slog.Logger  // of what Listen decides; nil logs nothing

	lookup func(ctx context.Context, host string) ([]net.IPAddr, error) // the system's by default
}

// Dial implements [Network].
func (n TCP) Dial(ctx context.Context, addr string) (net.Conn, error) {
	d := net.Dialer{Timeout: cmp.Or(n.Timeout, 3*time.Second), KeepAlive: 15 * time.Second}
	return d.DialContext(ctx, "tcp", n.qualify(n.Resolve(addr)))
}

func (n TCP) qualify(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if n.Domain == "" || err != nil || host == "" || host == "localhost" || strings.ContainsAny(host, ".:") {
		return addr
	}
	return net.JoinHostPort(host+"."+n.Domain, port)
}

// Resolve replaces the host of addr by its address in the static table, if it stands there.
func (n TCP) Resolve(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	if ip, ok := n.Hosts[host]; ok {
		return net.JoinHostPort(ip, port)
	}
	return addr
}

// FormatHosts writes a static host table: name=ip pairs, sorted by name and separated by commas.
func FormatHosts(hosts map[string]string) string {
	names := make([]string, 0, len(hosts))
	for name := range hosts {
		names = append(names, name)
	}
	sort.Strings(names)
	for i, name := range names {
		names[i] = name + "=" + hosts[name]
	}
	return strings.Join(names, ",")
}
