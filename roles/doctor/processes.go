package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/host/hostcheck"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/cmdline"
)

func (d *checkup) checkMasters(ctx context.Context) (healthy bool, err error) {
	state, err := Leading(ctx, d.Cluster)
	if err != nil {
		if _, refused := d.Cluster.PlanRecovery(ctx); refused == nil {
			d.finding("masters", "", "Fewer than a majority of the masters run with their journals.", "Start the others. If their journals are lost for good, run goosefs fsadmin journal recover.", false)
		} else if standby, failed := d.Cluster.Cluster(ctx); failed == nil {
			for _, line := range standby.Problems {
				d.findingLine("masters", line)
			}
			d.reportClosedPorts(ctx, "master", standby.Masters, nil)
		}
		return false, err
	}
	workers, _ := d.Cluster.Workers(ctx) // their own check says if that fails
	if open := d.reportClosedPorts(ctx, "master", state.Masters, workers); open && len(state.Problems) == 0 {
		d.allWell("All masters are in working state.")
		return true, nil
	}
	for _, line := range state.Problems {
		d.findingLine("masters", line)
	}
	for _, m := range state.Masters {
		if !m.Available {
			d.skip[m.Address] = true
		}
	}
	return false, nil
}

func (d *checkup) checkWorkers(ctx context.Context) (healthy bool, err error) {
	workers, err := d.Cluster.Workers(ctx)
	if err != nil {
		return false, err
	}
	if healthy, err = d.reportFaults(ctx, "workers", "data_at_risk", "few_copies", "silent_worker", "cloned_worker"); err != nil {
		return false, err
	}
	live, lost := ByLife(workers)
	healthy = d.reportUnreachable(ctx, live) && healthy
	state, _ := d.Cluster.Cluster(ctx) // the check of the masters says if that fails
	healthy = d.reportClosedPorts(ctx, "worker", state.Masters, live) && healthy
	for _, addr := range onLoopbackAmongOthers(live) {
		healthy = false
		d.findingLine("workers", "Worker "+addr+" has a loopback address, which the other hosts cannot reach. Set goosefs.worker.hostname to its host's name or address, and restart it.")
	}
	for _, w := range lost {
		d.findingLine("workers", fmt.Sprintf("Worker %s is lost: its last report came %s ago. Start it on its host (goosefs worker), or check the network between it and the masters. "+
			"goosefs fsadmin report lost lists the files that only lost workers have. If it is gone for good: goosefs fsadmin decommission %[1]s", AddressOf(w), w.LastContact.Round(time.Second)))
	}
	if len(live) == 0 {
		d.findingLine("workers", "No worker reports to the masters: nothing is cached, and no large file can be written. Start one (goosefs worker).")
		return false, nil
	}
	if len(lost) > 0 || !healthy {
		return false, nil
	}
	d.allWell("All workers are in working state.")
	return true, nil
}

// onLoopbackAmongOthers returns the workers with loopback addresses, if any worker has an address of a network.
func onLoopbackAmongOthers(workers []client.Worker) (addrs []string) {
	if !slices.ContainsFunc(workers, func(w client.Worker) bool { return net.ParseIP(w.Host).IsGlobalUnicast() }) {
		return nil
	}
	for _, w := range workers {
		if w.Host == "localhost" || net.ParseIP(w.Host).IsLoopback() {
			addrs = append(addrs, AddressOf(w))
		}
	}
	return addrs
}

// reachAtOnce is how many workers doctor calls at the same time.
const reachAtOnce = 32

// reportUnreachable names the workers that report to the masters, but do not answer this host. It reports whether there are none.
func (d *checkup) reportUnreachable(ctx context.Context, live []client.Worker) (healthy bool) {
	failures := make([]error, len(live))
	callEach(len(live), func(i int) {
		if !mayNotAnswer(live[i]) {
			_, failures[i] = d.Cluster.Process(ctx, AddressOf(live[i]))
		}
	})
	healthy = true
	for i, err := range failures {
		if at := AddressOf(live[i]); err != nil && ctx.Err() == nil {
			d.skip[at] = true
			healthy = false
			d.finding("workers", "", fmt.Sprintf("Worker %s does not answer this host, though the masters list it as live: %v.", at, err),
				"Check whether its process is stopped, and the network between the two hosts, in both directions.", false)
		}
	}
	return healthy
}

const lostStorageRemedy = "Look at the disk: dmesg, and the worker's log. Mount or replace it, and start the worker again; it does without the folder until then."

func (d *checkup) checkStorage(ctx context.Context) (healthy bool, err error) {
	workers, err := d.Cluster.Workers(ctx)
	if err != nil {
		return false, err
	}
	if healthy, err = d.reportFaults(ctx, "storage", "stalled_disk", "damaged_disk", "failed_spool"); err != nil {
		return false, err
	}
	for _, w := range workers {
		said := false
		for _, tier := range w.Tiers {
			for _, path := range tier.Failed {
				healthy = false
				d.found = append(d.found, Finding{Category: "storage", Host: w.Host, Problem: path + " (" + tier.Alias + ") is lost", Remedy: lostStorageRemedy})
				if !said {
					d.printf("The following storage paths are lost in worker %s: \n", w.Host)
				}
				d.printf("%s (%s)\n", path, tier.Alias)
				said = true
			}
		}
		if said {
			d.printf("    %s\n", lostStorageRemedy)
		}
	}
	if healthy {
		d.allWell("All worker storage paths are in working state.")
		return true, nil
	}
	return false, nil
}

func (d *checkup) checkSources(ctx context.Context) (healthy bool, err error) {
	if healthy, err = d.reportFaults(ctx, "sources", "source", "costly_refresh"); !healthy {
		return false, err
	}
	d.allWell("No source is known to fail.")
	return true, nil
}

func (d *checkup) checkClients(ctx context.Context) (healthy bool, err error) {
	if healthy, err = d.reportFaults(ctx, "clients", "proxy", "slow_mount"); err != nil {
		return false, err
	}
	if upgraded, err := d.reportTakeovers(ctx); !upgraded || !healthy {
		return false, err
	}
	d.allWell("No proxy or mount is known to be at fault.")
	return true, nil
}

// reportTakeovers names the mounts of this host that the installed program could not take over, and reports whether there are none.
// Of other hosts it only knows the releases. Those differ during each upgrade, so they get a hint.
func (d *checkup) reportTakeovers(ctx context.Context) (healthy bool, err error) {
	mounts, err := d.Cluster.MountSessions(ctx)
	unlisted := errors.Is(err, fs.ErrPermission)
	if err != nil && !unlisted {
		return false, err
	}
	healthy = true
	if d.Fallbacks != nil {
		for _, f := range d.Fallbacks() {
			ofCluster := slices.ContainsFunc(mounts, func(m *clusterpb.MountSession) bool { return m.Point == f.Point })
			if ofCluster || unlisted {
				healthy = false
				d.finding("clients", "", fmt.Sprintf("The takeover of the mount at %s on this host failed: the earlier program serves it again.", cmdline.Shown(f.Point)),
					fmt.Sprintf("The mount's log has the cause. Correct that and run kill -TERM %d, or unmount and mount again.", f.PID), false)
			}
		}
	}
	if len(mounts) == 0 {
		return healthy, nil
	}
	leader, _ := Leading(ctx, d.Cluster) // the check of the masters reports a failure
	for _, problem := range otherReleases(mounts, leader.Release) {
		d.finding("clients", "", problem, "To upgrade a mount, install the program on its host and run pkill -TERM -f 'goosefs serve-mount' there; "+
			"before Linux 6.9, stop its programs first. If you have, the takeover failed: see the mount's log.", true)
	}
	return healthy, nil
}

// otherReleases returns a sentence for each release, other than the leader's, that connected mounts run.
func otherReleases(mounts []*clusterpb.MountSession, leader string) (problems []string) {
	const named = 5
	places := map[string][]string{}
	for _, m := range mounts {
		if m.Connected && leader != "" && m.Release != "" && m.Release != leader {
			places[m.Release] = append(places[m.Release], cmdline.Shown(m.Host+":"+m.Point))
		}
	}
	for _, release := range slices.Sorted(maps.Keys(places)) {
		list := places[release]
		if len(list) > named {
			list = append(list[:named], fmt.Sprintf("and %d more", len(list)-named))
		}
		problems = append(problems, fmt.Sprintf("The leading master runs %s, but these mounts run %s: %s.",
			cmdline.Shown(leader), cmdline.Shown(release), strings.Join(list, ", ")))
	}
	return problems
}

// checkHosts looks at this host, and has masters and workers look at theirs.
func (d *checkup) checkHosts(ctx context.Context) (healthy bool, err error) {
	list, err := d.examined(ctx)
	if err != nil {
		return false, err
	}
	sent := time.Now()
	facts, err := d.Host(ctx)
	if err != nil {
		return false, err
	}
	here := hostcheck.Answer{Facts: facts, Sent: sent, Received: time.Now()}
	here.Folders = nil // those of processes that need not run here
	answers := []hostcheck.Answer{here}
	for _, p := range list {
		sent := time.Now()
		facts, failed := FactsOf(ctx, d.Cluster, p)
		if failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		answers = append(answers, hostcheck.Answer{Facts: facts, Sent: sent, Received: time.Now()})
	}
	return d.reportHostFindings(hostFindings(answers)), err
}

// hostFindings are what is wrong with hosts, each once. The first answer is that of the host that asks: only there is it of
// interest whether files can be mounted, and how fast the mount is.
func hostFindings(answers []hostcheck.Answer) (found []hostcheck.Finding) {
	seen := make(map[hostcheck.Finding]bool)
	add := func(list []hostcheck.Finding) {
		for _, f := range list {
			if !seen[f] {
				seen[f] = true
				found = append(found, f)
			}
		}
	}
	for i, a := range answers {
		add(slices.DeleteFunc(a.Findings(), func(f hostcheck.Finding) bool {
			return i > 0 && (f.Check == hostcheck.CheckFuse || f.Check == hostcheck.CheckKernel)
		}))
	}
	add(hostcheck.Clocks(answers))
	return found
}

func (d *checkup) reportHostFindings(found []hostcheck.Finding) (healthy bool) {
	healthy = true
	for _, f := range found {
		d.finding("hosts", f.Host, f.Problem, f.Remedy, f.Hint)
		healthy = healthy && f.Hint
	}
	if len(found) == 0 {
		d.allWell("All hosts are in working state.")
	}
	return healthy
}
