package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/enroll"
)

// SocketsProperty is the folder of the Unix sockets by which the processes of a private cluster reach each other.
const SocketsProperty = "goosefs.network.socket.folder"

// network is how the processes of a cluster reach each other: by tcp, unless they are configured to use Unix sockets.
func network(c *conf.Conf, tcp wire.Network) wire.Network {
	if dir := c.String(SocketsProperty); dir != "" {
		return wire.Unix{Dir: dir}
	}
	return Admitting(c, tcp)
}

// ServerNetwork is the network of a master or a worker. Its certificate is kept fresh until ctx ends.
func ServerNetwork(ctx context.Context, c *conf.Conf, tcp wire.Network, role pki.Role, log *slog.Logger) (wire.Network, error) {
	if err := AwaitCertificate(ctx, c, role, log); err != nil {
		return nil, err
	}
	n, err := Secure(c, network(c, tcp), role, log)
	if err == nil {
		go KeepCertificate(ctx, n, c.MasterAddresses(), log)
		VouchForUsers(ctx, c, n, log)
	}
	return n, err
}

// ClientNetwork is that of a command or a mount.
func ClientNetwork(c *conf.Conf, log *slog.Logger) (wire.Network, error) {
	n, err := Secure(c, network(c, wire.TCP{Hosts: c.HostTable(), Domain: c.String("goosefs.network.domain")}), pki.Client, log)
	UseVouchers(n, Trusted)
	return n, err
}

// Admitting is tcp with listeners for those whom the process serves.
func Admitting(c *conf.Conf, tcp wire.Network) wire.Network {
	if c.Bool(auth.OwnerOnlyProperty) {
		return auth.OwnerNetwork(tcp)
	}
	return tcp
}

// TokenFileProperty is the file with the token by which a process gets its certificate.
const TokenFileProperty = "goosefs.security.token.file"

// AwaitCertificate returns when a process that was given a token has a certificate for its role.
func AwaitCertificate(ctx context.Context, c *conf.Conf, role pki.Role, log *slog.Logger) error {
	if c.String(SocketsProperty) != "" || c.String(TokenFileProperty) == "" {
		return nil
	}
	host, _ := os.Hostname()
	manager := NewNotifier(log)
	p := enroll.Process{
		Network: wire.TCP{Hosts: c.HostTable()}, TokenFile: c.String(TokenFileProperty), Folder: c.String(TLSFolderProperty),
		Name: cmp.Or(c.String("goosefs.worker.hostname"), host), Role: role, Masters: c.MasterAddresses(), Log: log,
		Waiting: func(what string) { manager.Tell(manager.Waiting(what)) },
	}
	if role != pki.Master {
		err := p.Run(ctx)
		if err == nil && strings.EqualFold(c.String(TLSModeProperty), "REQUIRED") {
			_ = enroll.NoteMasters(p.Folder, p.Masters) // without it, commands that name the masters need the mode too
		}
		return err
	}
	p.Name, p.Masters = c.String(MasterHostnameProperty), c.JournalAddresses()
	for _, addr := range p.Masters {
		if name, port, _ := net.SplitHostPort(addr); name == p.Name && (p.Own == "" || port == c.String("goosefs.master.embedded.journal.port")) {
			bind := cmp.Or(c.String("goosefs.master.embedded.journal.bind.host"), c.String("goosefs.master.bind.host"), name)
			p.Own, p.Listen = addr, net.JoinHostPort(bind, port)
		}
	}
	return ExplainStart(p.Run(ctx), conf.RoleMaster, c)
}

// NeedsAuthority reports whether a cluster without a token has certificates. It needs none if all masters are on this host's loopback,
// where the kernel names every caller.
func NeedsAuthority(c *conf.Conf) bool {
	elsewhere := func(addr string) bool {
		host, _, _ := net.SplitHostPort(wire.TCP{Hosts: c.HostTable()}.Resolve(addr))
		return host != "localhost" && !net.ParseIP(host).IsLoopback()
	}
	return slices.ContainsFunc(c.MasterAddresses(), elsewhere) || !c.Bool("goosefs.security.authentication.kernel.enabled")
}

// automatic is the network of a process in a cluster without a token. A master fills its own folder, when it meets the others. Any other process
// uses the folder that a master of its cluster, or a process with a token, has filled on this host, once there is one.
func automatic(c *conf.Conf, below wire.TCP, role pki.Role, log *slog.Logger) wire.Network {
	n := wire.NewTLS(below, pki.Empty(log), wire.Automatic, log)
	n.CheckWorker = auth.IdentAsker{Network: n, Masters: c.MasterAddresses}.CheckWorker
	switch dir := c.String(TLSFolderProperty); {
	case role == pki.Master && NeedsAuthority(c), role != pki.Master && isOfCluster(dir, c):
		n.Folder.Follow(dir)
	case NeedsAuthority(c):
		n.Folder.Search(func() string { return hostsFolder(c) })
	default:
		return below
	}
	return n
}

// hostsFolder returns this host's folder for the cluster; empty if there is none.
func hostsFolder(c *conf.Conf) string {
	if dir := c.String(TLSFolderProperty); isOfCluster(dir, c) {
		return dir
	}
	records, _ := HostRegistry.List(Trusted) // a process that hangs is asked again later
	for _, r := range records {
		if dir := r.Properties[TLSFolderProperty]; dir != "" && isOfCluster(dir, c) {
			return dir
		}
	}
	return ""
}

// isOfCluster reports whether a folder lists a master that c names.
func isOfCluster(dir string, c *conf.Conf) bool {
	files, _ := pki.Read(dir) // one that cannot be read is of no use
	listed := strings.Fields(string(files[pki.MastersFile]))
	lookup := func(host string) []string {
		addrs, _ := wire.TCP{}.Lookup(host)
		return addrs
	}
	return len(listed) > 0 &&
		SameCluster(Record{Masters: listed, Hosts: c.HostTable()}, Record{Masters: c.MasterAddresses(), Hosts: c.HostTable()}, lookup)
}

// searchEvery is how often a process looks for its host's folder.
const searchEvery = time.Second

// awaitFolder returns when a network has a folder, or false when ctx ends.
func awaitFolder(ctx context.Context, n *wire.TLS) bool {
	for !n.Folder.Found() {
		if !retry.Sleep(ctx, searchEvery) {
			return false
		}
	}
	return true
}

// Secure puts TLS on a network. A master or a worker needs a certificate for its role. A client needs only the authority's. Without a token
// or a mode, a process gets its certificate later: see [automatic].
func Secure(c *conf.Conf, network wire.Network, role pki.Role, log *slog.Logger) (wire.Network, error) {
	mode := strings.ToUpper(c.String(TLSModeProperty))
	if tcp, public := network.(wire.TCP); public && mode == "OFF" {
		return automatic(c, tcp, role, log), nil
	}
	if _, private := network.(wire.Unix); private || mode == "OFF" {
		return network, nil
	}
	if c.String("goosefs.security.token.file") != "" {
		defer enroll.Lock(c.String(TLSFolderProperty))()
	}
	folder, err := pki.Open(c.String(TLSFolderProperty), log)
	if err != nil {
		return nil, fmt.Errorf("%s is %s: %w", TLSModeProperty, mode, err)
	}
	if has := folder.Load(); role != pki.Client && !has.Name.Role.Includes(role) {
		if has.Own == nil {
			return nil, fmt.Errorf("a %s needs a %[1]s's certificate: %w", role, NoKey(folder.Dir()))
		}
		return nil, fmt.Errorf("a %s needs a %[1]s's certificate, and %s has that of %s: run goosefs tls join with a token of goosefs tls token %[1]s", role, folder.Dir(), has.Name)
	}
	if mode == "OPTIONAL" {
		return wire.NewTLS(network, folder, wire.Optional, log), nil
	}
	return wire.NewTLS(network, folder, wire.Required, log), nil
}

// NoKey says why a folder gives this process no certificate.
func NoKey(dir string) error {
	key := filepath.Join(dir, pki.KeyFile)
	if _, err := os.Stat(key); err == nil {
		return fmt.Errorf("this user cannot read %s: use sudo, or change its owner", key)
	}
	return fmt.Errorf("there is no %s: run goosefs tls join", key)
}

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
