package conf

import (
	"net"
	"slices"
	"strconv"
	"strings"
)

// MasterAddresses lists the host:port at which clients and workers reach the
// masters: goosefs.master.rpc.addresses; else the hosts of the embedded journal
// with goosefs.master.rpc.port; else the one goosefs.master.hostname. (Charts set
// only the journal's addresses, so the derivation is part of the contract.)
func (c *Conf) MasterAddresses() []string {
	if a := c.List("goosefs.master.rpc.addresses"); len(a) > 0 {
		return a
	}
	port := strconv.Itoa(c.Int("goosefs.master.rpc.port"))
	journal := c.List("goosefs.master.embedded.journal.addresses")
	if len(journal) == 0 {
		return []string{net.JoinHostPort(c.String("goosefs.master.hostname"), port)}
	}
	var list []string
	for _, a := range journal {
		host, _, _ := net.SplitHostPort(a)
		list = append(list, net.JoinHostPort(host, port))
	}
	return list
}

// MastersSource says where MasterAddresses come from, as the last part of an error about them: the property and its
// place, or the folders without a properties file.
func (c *Conf) MastersSource() string {
	for _, name := range []string{"goosefs.master.rpc.addresses", "goosefs.master.embedded.journal.addresses", "goosefs.master.hostname"} {
		if c.Set(name) {
			return "as " + c.set[name].key + " says (" + c.set[name].origin + ")"
		}
	}
	if c.file != "" {
		return "and " + c.file + " names no master"
	}
	return "and no " + SiteFile + " was found in " + strings.Join(c.searched, ", ")
}

// JournalAddresses lists the host:port of the masters among themselves:
// goosefs.master.embedded.journal.addresses, else the several hosts of
// goosefs.master.rpc.addresses, else the one master. If the master has another
// name, or only an address to bind to, those hosts are aliases of it.
func (c *Conf) JournalAddresses() []string {
	if a := c.List("goosefs.master.embedded.journal.addresses"); len(a) > 0 {
		return a
	}
	port := strconv.Itoa(c.Int("goosefs.master.embedded.journal.port"))
	var listed []string
	for _, a := range c.List("goosefs.master.rpc.addresses") {
		host, _, _ := net.SplitHostPort(a)
		if a = net.JoinHostPort(host, port); !slices.Contains(listed, a) {
			listed = append(listed, a)
		}
	}
	own := net.JoinHostPort(c.String("goosefs.master.hostname"), port)
	if len(listed) > 1 && (slices.Contains(listed, own) || !c.Set("goosefs.master.hostname") && !c.Set("goosefs.master.bind.host")) {
		return listed
	}
	return []string{own}
}

// HostTable returns goosefs.network.hosts as a map from name to address, nil when
// names resolve by DNS and /etc/hosts alone.
func (c *Conf) HostTable() map[string]string {
	var hosts map[string]string
	for _, item := range c.List("goosefs.network.hosts") {
		name, address, _ := strings.Cut(item, "=")
		if hosts == nil {
			hosts = map[string]string{}
		}
		hosts[name] = address
	}
	return hosts
}
