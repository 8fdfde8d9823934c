package roles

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
)

const masterHostname = "goosefs.master.hostname"

var errNotListed = errors.New("this host is not in the list of masters")

// detectMaster finds this host in the list of masters, unless the configuration says which one it is.
func detectMaster(c *conf.Conf) (conf.Detected, error) {
	var hosts []string
	for _, address := range c.JournalAddresses() {
		host, _, _ := net.SplitHostPort(address)
		hosts = append(hosts, host)
	}
	if c.Set(masterHostname) || slices.Contains(hosts, c.String(masterHostname)) {
		return conf.Detected{}, nil
	}
	own, _ := os.Hostname()
	table := c.HostTable()
	name, err := findSelf(hosts, own, func(host string) bool {
		return slices.ContainsFunc(lookupHost(cmp.Or(table[host], host)), isOwnAddress)
	})
	return conf.Detected{Origin: "this host", Properties: map[string]string{masterHostname: name}}, err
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
			"correct the list, DNS or /etc/hosts", errNotListed, strings.Join(hosts, ", "), own)
	}
	return "", fmt.Errorf("several masters of the list are on this host (%s); say which one this is with --hostname", strings.Join(local, ", "))
}

// lookupHost returns the addresses of a host, and none if it cannot be resolved.
func lookupHost(host string) []string {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	addresses, _ := net.DefaultResolver.LookupHost(ctx, host)
	return addresses
}

func isOwnAddress(address string) bool {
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

// explainStart adds the setting that is to blame to the error of a master's or worker's start.
func explainStart(err error, role conf.Role, c *conf.Conf) error {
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
