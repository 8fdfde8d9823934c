// Package certs runs TLS for processes and people: it secures a process's network as configured, keeps its certificate fresh, and
// has the commands of goosefs tls. What certificates are is in package pki.
package certs

import (
	"context"
	"errors"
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
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/enroll"
	"goosefs/roles/daemon"
)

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
	switch dir := c.String(folderProperty); {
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
	if dir := c.String(folderProperty); isOfCluster(dir, c) {
		return dir
	}
	records, _ := daemon.HostRegistry.List(daemon.Trusted) // a process that hangs is asked again later
	for _, r := range records {
		if dir := r.Properties[folderProperty]; dir != "" && isOfCluster(dir, c) {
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
		daemon.SameCluster(daemon.Record{Masters: listed, Hosts: c.HostTable()}, daemon.Record{Masters: c.MasterAddresses(), Hosts: c.HostTable()}, lookup)
}

// searchEvery is how often a process looks for its host's folder.
const searchEvery = time.Second

// awaitFolder returns when a network has a folder, or false when ctx ends.
func awaitFolder(ctx context.Context, n *wire.TLS) bool {
	for !n.Folder.Found() {
		if !pause(ctx, searchEvery) {
			return false
		}
	}
	return true
}

const (
	modeProperty   = "goosefs.security.tls.mode"
	folderProperty = "goosefs.security.tls.folder"
)

// Secure puts TLS on a network. A master or a worker needs a certificate for its role. A client needs only the authority's. Without a token
// or a mode, a process gets its certificate later: see [automatic].
func Secure(c *conf.Conf, network wire.Network, role pki.Role, log *slog.Logger) (wire.Network, error) {
	mode := strings.ToUpper(c.String(modeProperty))
	if tcp, public := network.(wire.TCP); public && mode == "OFF" {
		return automatic(c, tcp, role, log), nil
	}
	if _, private := network.(wire.Unix); private || mode == "OFF" {
		return network, nil
	}
	if c.String("goosefs.security.token.file") != "" {
		defer enroll.Lock(c.String(folderProperty))()
	}
	folder, err := pki.Open(c.String(folderProperty), log)
	if err != nil {
		return nil, fmt.Errorf("%s is %s: %w", modeProperty, mode, err)
	}
	if has := folder.Load(); role != pki.Client && !has.Name.Role.Includes(role) {
		if has.Own == nil {
			return nil, fmt.Errorf("a %s needs a %[1]s's certificate: %w", role, noKey(folder.Dir()))
		}
		return nil, fmt.Errorf("a %s needs a %[1]s's certificate, and %s has that of %s: run goosefs tls join with a token of goosefs tls token %[1]s", role, folder.Dir(), has.Name)
	}
	if mode == "OPTIONAL" {
		return wire.NewTLS(network, folder, wire.Optional, log), nil
	}
	return wire.NewTLS(network, folder, wire.Required, log), nil
}

// noKey says why a folder gives this process no certificate.
func noKey(dir string) error {
	key := filepath.Join(dir, pki.KeyFile)
	if _, err := os.Stat(key); err == nil {
		return fmt.Errorf("this user cannot read %s: use sudo, or change its owner", key)
	}
	return fmt.Errorf("there is no %s: run goosefs tls join", key)
}

// authority opens the folder of a host that has the authority's key.
func authority(cfg setup) (*pki.Folder, error) {
	folder, err := pki.Open(cfg.String(folderProperty), nil)
	if err == nil && folder.Load().Authority == nil {
		err = fmt.Errorf("%s: %w: run this as root on a master", folder.Dir(), pki.ErrNoAuthority)
	}
	return folder, err
}

// mastersOf are the masters as a command with the certificate of a folder reaches them.
func mastersOf(cfg setup, folder *pki.Folder) masters {
	return masters{wire.NewTLS(cfg.network, folder, wire.Required, nil), cfg.MasterAddresses()}
}

// errNotCurrent says that a host may not know all that its cluster has revoked.
var errNotCurrent = errors.New("this host cannot learn what the cluster has revoked, so it issues nothing: see goosefs fsadmin doctor masters")

// issuer returns this host's credentials in order to issue something, with the revocations of a current master. A cluster that has
// never had a quorum has none.
func issuer(ctx context.Context, cfg setup) (*pki.Credentials, error) {
	folder, err := authority(cfg)
	if err != nil {
		return nil, err
	}
	if folder.Load().Own == nil { // an authority that is kept apart from the hosts
		return folder.Load(), nil
	}
	established := enroll.Established(cfg.String("goosefs.master.journal.folder"), folder.Load())
	learn := func(ctx context.Context, c clusterpb.CertificatesClient) error {
		reply, err := c.ListRevoked(ctx, &clusterpb.ListRevokedRequest{})
		if err != nil {
			_, behind := wire.LeaderHint(err)
			established = established || behind || wire.CertificateRefused(err)
			return err
		}
		revoked, err := pki.ParseRevoked(reply.GetList())
		folder.Revoke(revoked)
		return err
	}
	m := mastersOf(cfg, folder)
	if err = m.ask(ctx, learn); err == nil || !established {
		return folder.Load(), nil
	}
	if err := m.insist(ctx, learn); err != nil {
		return nil, fmt.Errorf("%w (%w)", errNotCurrent, err)
	}
	return folder.Load(), nil
}
