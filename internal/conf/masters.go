package conf

import (
	"fmt"
	"net"
	"slices"
)

const (
	rpcAddresses     = "goosefs.master.rpc.addresses"
	journalAddresses = "goosefs.master.embedded.journal.addresses"
)

// NamesCluster reports whether somebody has configured where the masters are.
func (c *Conf) NamesCluster() bool {
	return slices.ContainsFunc([]string{rpcAddresses, journalAddresses, "goosefs.master.hostname", "goosefs.network.socket.folder"},
		func(name string) bool { return c.Set(name) && !c.IsDetected(name) })
}

// ClusterID returns the id of the cluster that the configured masters must belong to, or "" if any will do. The id describes the
// addresses beside it, so it does not apply to addresses from a place that takes precedence.
func (c *Conf) ClusterID() string {
	const name = "goosefs.master.cluster.id"
	if id, masters := c.set[name], c.set[rpcAddresses]; masters.source != id.source && masters.order > id.order {
		return ""
	}
	return c.String(name)
}

// checkMasterPorts refuses a master whose journal is on its port for clients or browsers. Other roles use only the hosts of the journal.
func (c *Conf) checkMasterPorts() error {
	const hostname = "goosefs.master.hostname"
	if c.role != RoleMaster || c.Set("goosefs.master.embedded.journal.bind.host") {
		return nil
	}
	blamed := "goosefs.master.embedded.journal.port"
	if c.Set(journalAddresses) {
		blamed = journalAddresses
	}
	for _, address := range c.JournalAddresses() {
		host, port, _ := net.SplitHostPort(address)
		forClients := slices.Contains(c.MasterAddresses(), address)
		switch {
		case port == "0" || c.Set(hostname) && c.String(hostname) != host:
		case forClients && port == "9202" && c.Set(rpcAddresses):
			return c.bad(rpcAddresses, "9202 is the port of the journal; write the port for clients, e.g. "+net.JoinHostPort(host, "9200"))
		case forClients, port == c.String("goosefs.master.web.port") && !c.Set("goosefs.master.web.bind.host"):
			return c.bad(blamed, fmt.Sprintf("the master serves clients or its console on port %s; the journal needs a port of its own, usually 9202", port))
		}
	}
	return nil
}
