package doctor

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire/portcheck"

	"golang.org/x/sync/errgroup"
)

// A host's firewall does not apply to the host itself, and connections that are open outlast a new rule. So this host, the masters and some workers
// each connect anew to the ports that they need.

const (
	probingWorkers = 8               // at most, each on a host of its own
	webPortWithin  = 2 * time.Second // for a process to tell its web port
)

// A port is one of a master or worker.
type port struct {
	of      Process
	use     string // RPC, journal or web
	address string
}

// A prober connects to ports. That without an address is this command.
type prober struct{ Process }

func (p prober) host() string {
	if p.Address == "" {
		return "this host"
	}
	return HostOf(p.Address)
}

// needs reports whether the prober has to reach a port. Only other masters need a journal's.
func (p prober) needs(to port) bool {
	return to.use != "journal" || p.Kind == "master" && p.Address != to.of.Address
}

// ignores reports whether a failure is none. Workers connect to masters, so those need not know a worker's name.
func (p prober) ignores(to port, why string) bool {
	return p.Kind == "master" && to.of.Kind == "worker" && why == portcheck.Unresolved
}

func chooseProbers(masters []client.Master, workers []client.Worker, skip map[string]bool) []prober {
	probers, hosts := []prober{{}}, make(map[string]bool)
	for _, m := range masters {
		if !skip[m.Address] {
			probers, hosts[HostOf(m.Address)] = append(probers, prober{Process{"master", m.Address}}), true
		}
	}
	most := len(probers) + probingWorkers
	for _, w := range workers {
		if w.Live && !mayNotAnswer(w) && !skip[AddressOf(w)] && !hosts[w.Host] && len(probers) < most {
			probers, hosts[w.Host] = append(probers, prober{Process{"worker", AddressOf(w)}}), true
		}
	}
	return probers
}

// portsOf returns the ports of the masters or of the workers, and the processes that did not tell theirs. A master that answers neither the leader
// nor this host is down, which is another finding.
func portsOf(ctx context.Context, c Cluster, kind string, masters []client.Master, workers []client.Worker, skip map[string]bool) (ports []port, silent []string) {
	var list []Process
	journal, away := make(map[string]string), make(map[string]bool)
	for _, m := range masters {
		if kind == "master" && m.Address != "" {
			list, journal[m.Address], away[m.Address] = append(list, Process{kind, m.Address}), m.JournalAddress, !m.Available
		}
	}
	for _, w := range workers {
		if kind == "worker" && w.Live && !mayNotAnswer(w) && !skip[AddressOf(w)] {
			list = append(list, Process{kind, AddressOf(w)})
		}
	}
	web, failures := make([]int, len(list)), make([]error, len(list))
	callEach(len(list), func(i int) {
		ctx, cancel := context.WithTimeout(ctx, webPortWithin)
		defer cancel()
		_, web[i], failures[i] = c.CheckPorts(ctx, list[i].Address, nil)
	})
	for i, p := range list {
		if failures[i] != nil {
			if silent = append(silent, p.Address); away[p.Address] {
				continue
			}
		}
		ports = append(ports, port{p, "RPC", p.Address})
		if journal[p.Address] != "" {
			ports = append(ports, port{p, "journal", journal[p.Address]})
		}
		if web[i] != 0 {
			ports = append(ports, port{p, "web", net.JoinHostPort(HostOf(p.Address), strconv.Itoa(web[i]))})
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

// reportClosedPorts names the ports of the masters, or of the workers, that another host cannot connect to. It reports whether there are none.
func (d *checkup) reportClosedPorts(ctx context.Context, kind string, masters []client.Master, workers []client.Worker) (healthy bool) {
	skip := maps.Clone(d.skip)
	ports, silent := portsOf(ctx, d.Cluster, kind, masters, workers, skip)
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
		closed[i], _, _ = d.Cluster.CheckPorts(ctx, probers[i].Address, targets) // other checks name a process that does not answer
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
			d.skip[to.of.Address] = true
		}
		problem, remedy := describeClosedPort(to, from, reasons)
		d.finding(kind+"s", "", problem, remedy, false)
	}
	return healthy
}

func describeClosedPort(to port, from, reasons []string) (problem, remedy string) {
	distinct := func(list []string) string {
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(list))), ", ")
	}
	host, number, _ := net.SplitHostPort(to.address)
	problem = fmt.Sprintf("The %s port of the %s at %s is closed to %s (%s).", to.use, to.of.Kind, to.address, distinct(from), distinct(reasons))
	remedy = fmt.Sprintf("Open TCP port %s in the firewall of %s and in those between the hosts, and see in the %s's log that it listens there.", number, host, to.of.Kind)
	if to.use == "web" {
		remedy += fmt.Sprintf(" If it is meant to be closed, set goosefs.%s.web.bind.host=127.0.0.1.", to.of.Kind)
	}
	return problem, remedy
}
