package conf

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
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

// bootID has a random number that is the same for all processes on a host, in containers, too, until it is started again.
const bootID = "/proc/sys/kernel/random/boot_id"

// Node is the host that this process is on, by a name that all processes there have; empty if it cannot be told.
func (c *Conf) Node() string {
	if node := c.String("goosefs.locality.node"); node != "" {
		return node
	}
	id, _ := os.ReadFile(bootID)
	return strings.TrimSpace(string(id))
}

// All roles and commands of a host keep their state in stateDir, unless they are told otherwise.
const (
	stateDir = "/var/lib/goosefs"

	workDirProperty   = "goosefs.work.dir"
	tlsFolderProperty = "goosefs.security.tls.folder"
	tlsModeProperty   = "goosefs.security.tls.mode"
	tokenFileProperty = "goosefs.security.token.file"
)

// folderDefaults returns the defaults that differ from the table's, because of what is set and which folders exist. work is the work
// folder that is set; empty if none is. getsOwn says that the process gets a certificate by itself.
func folderDefaults(work string, role Role, getsOwn bool, exists func(path string) bool) map[string]string {
	defaults := formerFolders(work, exists)
	// A process with a work folder of its own uses the host's certificate, unless it can get its own.
	if isHostWide(work) || role != RoleUser && role != "" && !getsOwn && !exists(work+"/tls") {
		for _, dir := range []string{formerTLSDir, stateDir + "/tls"} { // the last one wins
			if exists(dir) {
				defaults[tlsFolderProperty] = dir
			}
		}
	}
	return defaults
}

// isHostWide reports whether a work folder is that of the whole host.
func isHostWide(work string) bool { return work == "" || work == stateDir }

const durableProperty = "goosefs.user.file.replication.durable"

// adaptDefaults changes the defaults that depend on other settings, or on the host. It runs before values are expanded.
func (c *Conf) adaptDefaults() {
	setDefault := func(name, value string) {
		p := c.schema.byName[name]
		p.Default = value
		c.schema.byName[name] = p
	}
	_, hasToken := c.set[tokenFileProperty]
	if _, chosen := c.set[tlsModeProperty]; hasToken && !chosen {
		mode := c.set[tokenFileProperty]
		mode.key, mode.raw = tlsModeProperty, "REQUIRED"
		c.set[tlsModeProperty] = mode
	}
	if copies, chosen := c.set[durableProperty]; chosen && copies.raw != "" {
		setDefault(durableProperty+".min", "${"+durableProperty+"}")
	}
	_, hasHome := c.set["goosefs.home"]
	if hasHome {
		setDefault(workDirProperty, "${goosefs.home}")
	}
	work := ""
	if _, hasWork := c.set[workDirProperty]; hasWork || hasHome {
		probe := *c
		probe.values, probe.broken = map[string]string{}, map[string]error{}
		text, _ := probe.expandProperty(workDirProperty, nil) // Load reports the error
		work = filepath.Clean(text)
	}
	exists := func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	}
	mode := c.set[tlsModeProperty].raw
	getsOwn := hasToken || c.role == RoleMaster && (mode == "" || strings.EqualFold(mode, "OFF"))
	for name, dir := range folderDefaults(work, c.role, getsOwn, exists) {
		setDefault(name, dir)
	}
}

// Releases up to 0.5 stored the state of processes that were given no folder in formerStateDir. It is used where it is, so one host may have
// its journal in [stateDir] and its worker's folder here.
const (
	formerStateDir = "/opt/goosefs"
	formerTLSDir   = formerStateDir + "/tls"
)

// formerFolders returns the defaults that lead to state in [formerStateDir]. See [folderDefaults] for work.
func formerFolders(work string, exists func(path string) bool) map[string]string {
	defaults := map[string]string{}
	if work == "" && !exists(stateDir) && exists(formerStateDir) {
		defaults[workDirProperty] = formerStateDir
	}
	if work == "" && exists(formerStateDir+"/journal") {
		defaults["goosefs.master.journal.folder"], defaults["goosefs.master.metastore.dir"] = formerStateDir+"/journal", formerStateDir+"/metastore"
	}
	if (work == "" || work == stateDir && !exists(stateDir+"/worker")) && exists(formerStateDir+"/worker") {
		defaults["goosefs.worker.data.folder"] = formerStateDir + "/worker"
	}
	return defaults
}
