package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/wire"
)

// MasterHostnameProperty says which master of the list a process is.
const MasterHostnameProperty = "goosefs.master.hostname"

// ErrNotListed is the error of [DetectMaster] on a host that is no master.
var ErrNotListed = errors.New("this host is not in the list of masters")

// DetectMaster finds this host in the list of masters, unless the configuration says which one it is.
func DetectMaster(c *conf.Conf) (conf.Detected, error) {
	var hosts []string
	for _, address := range c.JournalAddresses() {
		host, _, _ := net.SplitHostPort(address)
		hosts = append(hosts, host)
	}
	if c.Set(MasterHostnameProperty) || slices.Contains(hosts, c.String(MasterHostnameProperty)) {
		return conf.Detected{}, nil
	}
	own, _ := os.Hostname()
	table := c.HostTable()
	name, err := findSelf(hosts, own, func(host string) bool {
		return slices.ContainsFunc(LookupHost(cmp.Or(table[host], host)), IsOwnAddress)
	})
	return conf.Detected{Origin: "this host", Properties: map[string]string{MasterHostnameProperty: name}}, err
}

// findSelf returns the one of the hosts that has this host's name, or else the one that has one of its addresses.
func findSelf(hosts []string, own string, isLocal func(host string) bool) (string, error) {
	if i := slices.IndexFunc(hosts, func(host string) bool { return strings.EqualFold(host, own) }); i >= 0 {
		return hosts[i], nil
	}
	local := make([]string, len(hosts))
	var lookups sync.WaitGroup
	for i, host := range hosts {
		lookups.Go(func() {
			if isLocal(host) {
				local[i] = host
			}
		})
	}
	lookups.Wait()
	switch local = slices.DeleteFunc(local, func(host string) bool { return host == "" }); len(local) {
	case 1:
		return local[0], nil
	case 0:
		return "", fmt.Errorf("%w: none of %s is its host name (%s) or resolves to one of its addresses; "+
			"correct the list, DNS or /etc/hosts", ErrNotListed, strings.Join(hosts, ", "), own)
	}
	return "", fmt.Errorf("several masters of the list are on this host (%s); say which one this is with --hostname", strings.Join(local, ", "))
}

// LookupHost returns the addresses of a host, and none if it cannot be resolved.
func LookupHost(host string) []string {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	addresses, _ := net.DefaultResolver.LookupHost(ctx, host)
	return addresses
}

// IsOwnAddress reports whether an IP address is one of this host.
func IsOwnAddress(address string) bool {
	ip := net.ParseIP(address)
	own, _ := net.InterfaceAddrs()
	return ip.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(ip)
	})
}

// listensElsewhere reports whether err comes from listening on a name or address that is not this host's.
func listensElsewhere(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	_, unresolved := errors.AsType[*net.DNSError](err)
	return ok && op.Op == "listen" && (unresolved || errors.Is(err, syscall.EADDRNOTAVAIL))
}

// ExplainStart adds the setting that is to blame to the error of a master's or worker's start.
func ExplainStart(err error, role conf.Role, c *conf.Conf) error {
	name, bind := "goosefs."+string(role)+".hostname", "goosefs."+string(role)+".bind.host"
	switch {
	case (errors.Is(err, os.ErrPermission) || errors.Is(err, syscall.EROFS)) && !c.Set("goosefs.work.dir") && strings.Contains(err.Error(), c.String("goosefs.work.dir")):
		return fmt.Errorf("%v; choose a folder that you can write to with --dir", err)
	case !listensElsewhere(err):
		return err
	case c.Set(bind):
		return fmt.Errorf("%s=%s is not an address of this host; correct it, or write 0.0.0.0 for all: %w", bind, c.String(bind), err)
	}
	remedy := "leave out --hostname and " + name + " to have it detected, or correct DNS or /etc/hosts"
	if c.IsDetected(name) || !c.Set(name) {
		remedy = "correct DNS or /etc/hosts"
	}
	return fmt.Errorf("the host name %s does not resolve to an address of this host; %s; behind NAT, set %s=0.0.0.0: %w", c.String(name), remedy, bind, err)
}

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
