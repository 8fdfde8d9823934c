package shell

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/secrets"
	"goosefs/internal/wire/portcheck"

	"golang.org/x/sync/errgroup"
)

// sameEverywhere are the properties that must have one value on all masters and, where it says so, on all workers, too.
func sameEverywhere() map[string]bool {
	return map[string]bool{
		mastersProperty:                                              false,
		"goosefs.master.mount.table.root.ufs":                        false,
		"goosefs.master.worker.timeout":                              false,
		"goosefs.security.authentication.type":                       true,
		permissionsProperty:                                          false,
		"goosefs.security.authorization.permission.supergroup":       true,
		"goosefs.user.block.size.bytes.default":                      false,
		"goosefs.master.consistent.hash.virtual.node.num.per.worker": false,
	}
}

// configured is the value of a property in some processes.
type configured struct {
	Value string   `json:"value"`
	At    []string `json:"at"`
}

const sameRemedy = "Write one value into the properties file of each host, and start those processes again, one after the other."

func checkConfiguration(ctx context.Context, s *session, c cluster) (healthy bool, err error) {
	list, err := s.examined(ctx, c)
	if err != nil {
		return false, err
	}
	values := make(map[process]map[string]string)
	for _, p := range list {
		properties, failed := propertiesOf(ctx, c, p)
		if failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		values[p] = properties
	}
	differing := differences(values)
	if lists := differing[mastersProperty]; lists != nil {
		if state, _ := c.Cluster(ctx); eachNamesMajority(lists, state.Masters) {
			delete(differing, mastersProperty)
		}
	}
	if len(differing) == 0 {
		return true, errors.Join(err, s.allWell("No server-side configuration errors or warnings."))
	}
	if !s.wantsJSON() {
		s.printf("Server-side configuration errors (those properties are required to be identical): \n")
	}
	for _, key := range sortedNames(differing) {
		if s.wantsJSON() {
			s.json(map[string]any{"category": "configuration", "problem": key + " is not the same everywhere", "values": differing[key], "remedy": sameRemedy})
			continue
		}
		s.printf("key: %s\n", key)
		for _, v := range differing[key] {
			s.printf("    value: %s (%s)\n", s.name(v.Value), strings.Join(v.At, ", "))
		}
	}
	if !s.wantsJSON() {
		s.printf("    %s\n", sameRemedy)
	}
	return false, err
}

// differences are the properties that have several values where they must have one. The order of a list's items does not
// count.
func differences(values map[process]map[string]string) map[string][]configured {
	found := make(map[string][]configured)
	for key, workersToo := range sameEverywhere() {
		at := make(map[string][]string)
		for p, properties := range values {
			value, known := properties[key]
			if !known || p.kind == "worker" && !workersToo {
				continue
			}
			items := strings.Split(value, ",")
			slices.Sort(items)
			value = strings.Join(items, ",")
			at[value] = append(at[value], p.address)
		}
		if len(at) < 2 {
			continue
		}
		for _, value := range sortedNames(at) {
			slices.Sort(at[value])
			found[key] = append(found[key], configured{value, at[value]})
		}
	}
	return found
}

const mastersProperty = "goosefs.master.embedded.journal.addresses"

// eachNamesMajority reports whether each list of masters has most of the members. Such lists may differ, as after a master was replaced: the journal
// says who is a member, and a list only has to lead there.
func eachNamesMajority(lists []configured, members []client.Master) bool {
	return !slices.ContainsFunc(lists, func(list configured) bool {
		missing := slices.DeleteFunc(slices.Clone(members), func(m client.Master) bool { return slices.Contains(strings.Split(list.Value, ","), m.JournalAddress) })
		return len(members)-len(missing) <= len(members)/2
	})
}

const (
	modeProperty        = "goosefs.security.tls.mode"
	permissionsProperty = "goosefs.security.authorization.permission.enabled"
)

// An opening is a way in that a configuration leaves.
type opening struct{ problem, remedy string }

// openingsOf are those of a master or worker with these properties.
func openingsOf(p process, properties map[string]string) (found []opening) {
	if networks := properties["goosefs.security.unverified.networks"]; networks != "" && !onlyLocal(p, properties) {
		found = append(found, opening{"Callers from " + networks + " need no certificate, and their names are not verified",
			"If no client there needs that any more, empty goosefs.security.unverified.networks."})
	}
	if strings.EqualFold(properties[modeProperty], "OPTIONAL") {
		found = append(found, opening{"TLS is optional, so servers without a certificate are trusted",
			"When all hosts have certificates, set " + modeProperty + "=REQUIRED, or run goosefs join with the host's flags."})
	}
	if strings.EqualFold(properties[permissionsProperty], "false") {
		found = append(found, opening{"Permissions are off, so each user who gets in can read and change all files",
			"Unless that is meant, remove " + permissionsProperty + "=false."})
	}
	return found
}

func onlyLocal(p process, properties map[string]string) bool {
	host, _, _ := net.SplitHostPort(p.address)
	host = cmp.Or(properties["goosefs."+p.kind+".bind.host"], host)
	for pair := range strings.SplitSeq(properties["goosefs.network.hosts"], ",") {
		if name, ip, _ := strings.Cut(strings.TrimSpace(pair), "="); name == host {
			host = ip
		}
	}
	return host == "localhost" || net.ParseIP(host).IsLoopback() || properties["goosefs.network.socket.folder"] != ""
}

// checkSecurity says what has been opened. These are hints: it may be meant so.
func checkSecurity(ctx context.Context, s *session, c cluster) (healthy bool, err error) {
	list, err := s.examined(ctx, c)
	if err != nil {
		return false, err
	}
	var found []opening
	var keyless []string        // masters
	state, _ := leading(ctx, c) // other checks say that no master answers
	at := make(map[opening][]string)
	for _, p := range list {
		properties, failed := propertiesOf(ctx, c, p)
		if failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		if p.kind == "master" && properties[keyProperty] == "" {
			keyless = append(keyless, p.address)
		}
		if p.address == state.Leader && strings.HasPrefix(state.Release, "0.7") && !strings.EqualFold(properties[modeProperty], "REQUIRED") { // a later one says so itself
			state.Hints = append(state.Hints, "The cluster is open to every host, because its leader runs 0.7. It closes when the upgrade is complete: see docs/operate/upgrade.md.")
		}
		for _, o := range openingsOf(p, properties) {
			if at[o] == nil {
				found = append(found, o)
			}
			at[o] = append(at[o], p.address)
		}
	}
	for _, o := range found {
		if len(at[o]) < len(list) {
			o.problem += " (" + strings.Join(at[o], ", ") + ")"
		}
		s.finding("security", "", o.problem+".", o.remedy, true)
	}
	if len(keyless) > 0 {
		mounts, _ := c.Mounts(ctx) // other checks say that no master answers
		if paths := withCredentials(mounts); len(paths) > 0 {
			s.finding("security", "", "The credentials of "+strings.Join(paths, ", ")+" may be in clear in journals and backups, because a master has no key ("+strings.Join(keyless, ", ")+").",
				"Set "+keyProperty+" on all masters: see docs/operate/security.md.", true)
		}
	}
	for _, line := range state.Hints {
		f := findingOf("security", line)
		s.finding("security", "", f.Problem+".", f.Remedy, true)
	}
	if len(found)+len(state.Hints) == 0 && err == nil {
		err = s.allWell("Only verified callers get in.")
	}
	return true, err
}

const keyProperty = "goosefs.master.secrets.key.file"

// withCredentials are the paths of the mounts with a password or a secret option.
func withCredentials(mounts []client.MountPoint) (paths []string) {
	for _, m := range mounts {
		hidden := func(text string) bool { return strings.Contains(secrets.MaskURI(text), "******") }
		if hidden(m.UFS) || slices.ContainsFunc(slices.Collect(maps.Keys(m.Options)), func(name string) bool { return conf.IsSecret(name) || hidden(m.Options[name]) }) {
			paths = append(paths, m.Path)
		}
	}
	return paths
}

func propertiesOf(ctx context.Context, c cluster, p process) (map[string]string, error) {
	x, err := c.Process(ctx, p.address)
	properties := make(map[string]string)
	for _, property := range x.Properties {
		if property.Name == permissionsProperty && property.Source == "DEFAULT" {
			property.Value = "true" // also in a process of 0.7, once it is upgraded
		}
		properties[property.Name] = property.Value
	}
	return properties, err
}

// A host's firewall does not apply to the host itself, and connections that are open outlast a new rule. So this host, the masters and some workers
// each connect anew to the ports that they need.

const (
	probingWorkers = 8               // at most, each on a host of its own
	webPortWithin  = 2 * time.Second // for a process to tell its web port
)

// A port is one of a master or worker.
type port struct {
	of      process
	use     string // RPC, journal or web
	address string
}

// A prober connects to ports. That without an address is this command.
type prober struct{ process }

func (p prober) host() string {
	if p.address == "" {
		return "this host"
	}
	return hostOf(p.address)
}

// needs reports whether the prober has to reach a port. Only other masters need a journal's.
func (p prober) needs(to port) bool {
	return to.use != "journal" || p.kind == "master" && p.address != to.of.address
}

// ignores reports whether a failure is none. Workers connect to masters, so those need not know a worker's name.
func (p prober) ignores(to port, why string) bool {
	return p.kind == "master" && to.of.kind == "worker" && why == portcheck.Unresolved
}

func chooseProbers(masters []client.Master, workers []client.Worker, skip map[string]bool) []prober {
	probers, hosts := []prober{{}}, make(map[string]bool)
	for _, m := range masters {
		if !skip[m.Address] {
			probers, hosts[hostOf(m.Address)] = append(probers, prober{process{"master", m.Address}}), true
		}
	}
	most := len(probers) + probingWorkers
	for _, w := range workers {
		if w.Live && !mayNotAnswer(w) && !skip[addressOf(w)] && !hosts[w.Host] && len(probers) < most {
			probers, hosts[w.Host] = append(probers, prober{process{"worker", addressOf(w)}}), true
		}
	}
	return probers
}

// portsOf returns the ports of the masters or of the workers, and the processes that did not tell theirs. A master that answers neither the leader
// nor this host is down, which is another finding.
func portsOf(ctx context.Context, c cluster, kind string, masters []client.Master, workers []client.Worker, skip map[string]bool) (ports []port, silent []string) {
	var list []process
	journal, away := make(map[string]string), make(map[string]bool)
	for _, m := range masters {
		if kind == "master" && m.Address != "" {
			list, journal[m.Address], away[m.Address] = append(list, process{kind, m.Address}), m.JournalAddress, !m.Available
		}
	}
	for _, w := range workers {
		if kind == "worker" && w.Live && !mayNotAnswer(w) && !skip[addressOf(w)] {
			list = append(list, process{kind, addressOf(w)})
		}
	}
	web, failures := make([]int, len(list)), make([]error, len(list))
	callEach(len(list), func(i int) {
		ctx, cancel := context.WithTimeout(ctx, webPortWithin)
		defer cancel()
		_, web[i], failures[i] = c.CheckPorts(ctx, list[i].address, nil)
	})
	for i, p := range list {
		if failures[i] != nil {
			if silent = append(silent, p.address); away[p.address] {
				continue
			}
		}
		ports = append(ports, port{p, "RPC", p.address})
		if journal[p.address] != "" {
			ports = append(ports, port{p, "journal", journal[p.address]})
		}
		if web[i] != 0 {
			ports = append(ports, port{p, "web", net.JoinHostPort(hostOf(p.address), strconv.Itoa(web[i]))})
		}
	}
	return ports, silent
}

func callEach(n int, do func(i int)) {
	var calls errgroup.Group
	calls.SetLimit(reachAtOnce)
	for i := range n {
		calls.Go(func() error {
			do(i)
			return nil
		})
	}
	_ = calls.Wait()
}

// printClosedPorts names the ports of the masters, or of the workers, that another host cannot connect to. It reports whether there are none.
func (s *session) printClosedPorts(ctx context.Context, c cluster, kind string, masters []client.Master, workers []client.Worker) (healthy bool) {
	skip := make(map[string]bool)
	maps.Copy(skip, s.checkup.skip)
	ports, silent := portsOf(ctx, c, kind, masters, workers, skip)
	for _, addr := range silent {
		skip[addr] = true
	}
	probers := chooseProbers(masters, workers, skip)
	closed := make([]map[string]string, len(probers))
	callEach(len(probers), func(i int) {
		var targets []string
		for _, to := range ports {
			if probers[i].needs(to) {
				targets = append(targets, to.address)
			}
		}
		closed[i], _, _ = c.CheckPorts(ctx, probers[i].address, targets) // other checks name a process that does not answer
	})
	healthy = true
	for _, to := range ports {
		var from, reasons []string
		for i, p := range probers {
			if why := closed[i][to.address]; why != "" && !p.ignores(to, why) {
				from, reasons = append(from, p.host()), append(reasons, why)
			}
		}
		if len(from) == 0 {
			continue
		}
		if healthy = false; to.use == "RPC" && closed[0][to.address] != "" {
			s.checkup.leaveOut(to.of.address)
		}
		problem, remedy := describeClosedPort(to, from, reasons)
		s.finding(kind+"s", "", problem, remedy, false)
	}
	return healthy
}

func describeClosedPort(to port, from, reasons []string) (problem, remedy string) {
	distinct := func(list []string) string {
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(list))), ", ")
	}
	host, number, _ := net.SplitHostPort(to.address)
	problem = fmt.Sprintf("The %s port of the %s at %s is closed to %s (%s).", to.use, to.of.kind, to.address, distinct(from), distinct(reasons))
	remedy = fmt.Sprintf("Open TCP port %s in the firewall of %s and in those between the hosts, and see in the %s's log that it listens there.", number, host, to.of.kind)
	if to.use == "web" {
		remedy += fmt.Sprintf(" If it is meant to be closed, set goosefs.%s.web.bind.host=127.0.0.1.", to.of.kind)
	}
	return problem, remedy
}
