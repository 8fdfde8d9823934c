package wire

import (
	"context"
	"net"
	"strings"
	"time"
)

// lookupLimit is how long the name of this host is looked up before it is left to net.Listen.
const lookupLimit = 5 * time.Second

// Listen implements [Network]. Debian's /etc/hosts gives the name of the host itself an address of loopback, 127.0.1.1, where
// other hosts cannot connect. A name that has no other address stands for every address of this machine. Localhost does not, and
// neither does an address.
func (n TCP) Listen(addr string) (net.Listener, error) {
	addr = n.Resolve(addr)
	if host, port, err := net.SplitHostPort(addr); err == nil && n.onlyLoopback(host) {
		if n.Log != nil {
			n.Log.Warn("this host's name has only a loopback address here, so this process listens on every address; to choose one, set the bind.host property, or correct /etc/hosts",
				"name", host, "port", port)
		}
		addr = net.JoinHostPort("", port)
	}
	return net.Listen("tcp", addr)
}

// onlyLoopback says whether host is a name, not one of localhost, of which only loopback addresses are known.
func (n TCP) onlyLoopback(host string) bool {
	if host == "" || net.ParseIP(host) != nil || strings.Contains(host, "localhost") || strings.Contains(host, "loopback") {
		return false
	}
	lookup := n.lookup
	if lookup == nil {
		lookup = net.DefaultResolver.LookupIPAddr
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupLimit)
	defer cancel()
	known, err := lookup(ctx, host)
	for _, ip := range known {
		if !ip.IP.IsLoopback() {
			return false
		}
	}
	return err == nil && len(known) > 0
}
