package shell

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
