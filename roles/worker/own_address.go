package worker

import (
	"cmp"
	"net"
	"os"
	"strings"

	"goosefs/internal/wire"
)

// OwnAddress is the address that this host has on its way to the masters: others reach it there. Nothing is sent.
func OwnAddress(network wire.TCP, masters []string) (string, error) {
	if host := ownAddress(network, masters, sourceAddress); host != "" {
		return host, nil
	}
	return os.Hostname()
}

// ownAddress returns a loopback address only if the masters are configured to be on loopback. Debian resolves a host's own name to
// 127.0.1.1; other hosts reach the master by that name, and so they reach this process by it too.
func ownAddress(network wire.TCP, masters []string, source func(to string) string) string {
	var name, loopback string
	for _, master := range masters {
		to := network.Resolve(master)
		host, _, _ := net.SplitHostPort(to)
		switch from := source(to); {
		case from == "":
		case !net.ParseIP(from).IsLoopback():
			return from
		case net.ParseIP(host) == nil && !strings.Contains(host, "localhost") && !strings.Contains(host, "loopback"):
			name = cmp.Or(name, host)
		default:
			loopback = cmp.Or(loopback, from)
		}
	}
	return cmp.Or(name, loopback)
}

// sourceAddress returns the local address of the route to a host and port, or "" if there is no route.
func sourceAddress(to string) string {
	conn, err := net.Dial("udp", to)
	if err != nil {
		return ""
	}
	defer conn.Close()
	host, _, _ := net.SplitHostPort(conn.LocalAddr().String())
	return host
}

// chooseHost sets the host that the worker advertises, unless a usable one is configured. masterBind is where this host's master listens.
func (o *Options) chooseHost(network wire.TCP, masterBind string) (err error) {
	if isWildcard(o.Host) {
		o.Host, o.Bind = "", cmp.Or(o.Bind, o.Host)
	}
	switch {
	case o.Host != "":
	case o.Bind != "" && !isWildcard(o.Bind):
		o.Host = o.Bind
	default:
		o.Host, err = OwnAddress(network, o.Masters)
		if net.ParseIP(o.Host).IsLoopback() && isWildcard(masterBind) { // the master has clients on other hosts
			o.Host = cmp.Or(interfaceAddress(), o.Host)
		}
	}
	return err
}

func isWildcard(host string) bool { return net.ParseIP(host).IsUnspecified() }

// interfaceAddress returns this host's first address that is neither loopback nor link-local, or "".
func interfaceAddress() string {
	addrs, _ := net.InterfaceAddrs()
	for _, addr := range addrs {
		if n, ok := addr.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			return n.IP.String()
		}
	}
	return ""
}
