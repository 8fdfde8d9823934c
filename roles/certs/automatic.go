package certs

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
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
