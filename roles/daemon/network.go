package daemon

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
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
