// Package health finds the faults of a cluster that its leader can know of. Doctor, the console and the metrics all show this one list,
// so they agree.
//
//	health.go   serves the calls, takes the heartbeats of proxies, and words what is wrong
//	sources.go  probes the sources, and has the workers do so
package health

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"goosefs/internal/secrets"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
)

// Leader is what the service needs of the master.
type Leader struct {
	// Leads fails unless this master leads.
	Leads   func() error
	Workers func() []*clusterpb.WorkerStatus
	Mounts  func() []metastore.Mount
	// Clones maps the address of each worker that is being refused to that of the worker which has its id.
	Clones func() map[string]string
	// Sessions describes the FUSE mounts.
	Sessions func() []*clusterpb.MountSession
	// Probe sends one request to the source of a mount.
	Probe func(context.Context, metastore.Mount) error
	// ProbeOnWorkers orders all workers to do the same, without waiting.
	ProbeOnWorkers func(round int64, mounts []metastore.Mount)
	// AtRisk maps each file whose only copy is on a worker that cannot serve it to that worker's address.
	AtRisk func() map[int64]string
	// Copies returns on how many hosts pending files are to be, and how many are on fewer although hosts are there.
	Copies func() (want int, short int64)
	// Following describes the queues of events and the background refresh.
	Following func() Following
	// Changes counts the commands that this master has committed.
	Changes func() int64
	// Go runs work in the background. Its context ends with the master.
	Go func(work func(context.Context))
}

// Service answers the calls about health.
type Service struct {
	clusterpb.UnimplementedHealthServer
	leader  Leader
	sources sources
	workers workerProbes
	proxies proxies
}

// New makes the service.
func New(leader Leader) *Service {
	return &Service{leader: leader, sources: sources{probe: leader.Probe, start: leader.Go}}
}

// CheckHealth lists the faults.
func (s *Service) CheckHealth(ctx context.Context, req *clusterpb.HealthRequest) (*clusterpb.HealthReport, error) {
	if err := s.leader.Leads(); err != nil {
		return nil, err
	}
	if req.GetProbeSources() {
		var both sync.WaitGroup
		both.Go(func() { s.workers.await(ctx, s.leader, s.leader.Mounts()) })
		s.sources.await(ctx, s.leader.Mounts())
		both.Wait()
	} else if at := req.GetProbeMount(); at != "" {
		s.workers.await(ctx, s.leader, slices.DeleteFunc(slices.Clone(s.leader.Mounts()), func(m metastore.Mount) bool { return m.Path != at }))
	}
	report := s.Report()
	report.Faults = append(report.Faults, s.leader.Following().hints()...)
	return report, ctx.Err()
}

// Report lists the faults without waiting. It starts a probe of each source that has failed, so that a repair shows in a later report.
func (s *Service) Report() *clusterpb.HealthReport {
	workers, mounts, atRisk := s.leader.Workers(), s.leader.Mounts(), s.leader.AtRisk()
	copies, short := s.leader.Copies()
	return &clusterpb.HealthReport{FilesAtRisk: int64(len(atRisk)), Changes: s.leader.Changes(), Faults: slices.Concat(
		riskFaults(atRisk), workerFaults(workers), copyFaults(workers, copies, short), cloneFaults(s.leader.Clones()),
		sourceFaults(mounts, s.sources.failing(mounts), workers),
		s.proxies.faults(time.Now()), slowMountFaults(s.leader.Sessions()), s.leader.Following().faults(),
	)}
}

// ReportProxy takes a proxy's heartbeat.
func (s *Service) ReportProxy(_ context.Context, r *clusterpb.ProxyReport) (*clusterpb.ProxyReply, error) {
	s.proxies.note(r, time.Now())
	return &clusterpb.ProxyReply{}, nil
}

// DismissProxy forgets the dead proxy at an address, and reports whether there was one.
func (s *Service) DismissProxy(address string) bool { return s.proxies.dismiss(address, time.Now()) }

const (
	proxyDeadAfter = 20 * time.Second // without a heartbeat; they come every 5 s
	proxyKeptFor   = time.Hour        // its address may have gone with its pod
)

// proxies has the last heartbeat of each proxy. It is soft state: a master that has started since a proxy died does not miss it.
type proxies struct {
	mu    sync.Mutex
	heard map[string]heartbeat // by address
}

type heartbeat struct {
	at     time.Time
	faults []*clusterpb.Fault
}

func (p *proxies) note(r *clusterpb.ProxyReport, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.heard, func(_ string, h heartbeat) bool { return now.Sub(h.at) > proxyKeptFor })
	if r.GetStopping() || r.GetAddress() == "" {
		delete(p.heard, r.GetAddress())
		return
	}
	if p.heard == nil {
		p.heard = make(map[string]heartbeat)
	}
	p.heard[r.GetAddress()] = heartbeat{now, r.GetFaults()}
}

func (p *proxies) dismiss(address string, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	h, known := p.heard[address]
	dead := known && now.Sub(h.at) > proxyDeadAfter
	if dead {
		delete(p.heard, address)
	}
	return dead
}

func (p *proxies) faults(now time.Time) (faults []*clusterpb.Fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, at := range slices.Sorted(maps.Keys(p.heard)) {
		switch h := p.heard[at]; {
		case now.Sub(h.at) > proxyKeptFor:
		case now.Sub(h.at) > proxyDeadAfter:
			faults = append(faults, &clusterpb.Fault{
				Kind: proxy, Subject: at, Problem: fmt.Sprintf("Proxy %s is lost: its last report came %s ago.", at, now.Sub(h.at).Round(time.Second)),
				Remedy: "Start it on its host (goosefs proxy). If it is gone for good: goosefs fsadmin decommission " + at,
			})
		default:
			for _, f := range h.faults {
				faults = append(faults, &clusterpb.Fault{Kind: proxy, Subject: at, Problem: "Proxy " + at + ": " + f.GetProblem(), Remedy: f.GetRemedy()})
			}
		}
	}
	return faults
}

// The kinds of faults. Clients and alerts know them by these names.
const (
	dataAtRisk   = "data_at_risk"
	fewCopies    = "few_copies"
	lostWorker   = "lost_worker"
	silentWorker = "silent_worker"
	clonedWorker = "cloned_worker"
	failedDisk   = "failed_disk"
	failedSpool  = "failed_spool"
	stalledDisk  = "stalled_disk"
	damagedDisk  = "damaged_disk"
	source       = "source"
	proxy        = "proxy"
	slowMount    = "slow_mount"
)

// Count returns the number of faults of each kind, also of those that have none.
func Count(faults []*clusterpb.Fault) map[string]int {
	counts := make(map[string]int)
	for _, kind := range []string{dataAtRisk, fewCopies, lostWorker, silentWorker, clonedWorker, failedDisk, failedSpool, stalledDisk, damagedDisk, source, proxy, slowMount} {
		counts[kind] = 0
	}
	for _, f := range faults {
		counts[f.GetKind()]++
	}
	return counts
}

func riskFaults(atRisk map[int64]string) (faults []*clusterpb.Fault) {
	files := make(map[string]int)
	for _, worker := range atRisk {
		files[worker]++
	}
	for _, worker := range slices.Sorted(maps.Keys(files)) {
		faults = append(faults, &clusterpb.Fault{
			Kind: dataAtRisk, Subject: worker,
			Problem: fmt.Sprintf("Data is at risk: the only copy of %d file(s) is on worker %s, which cannot serve it.", files[worker], worker),
			Remedy:  "Bring that worker back with its disks, and do not empty them. goosefs fsadmin report lost lists the files.",
		})
	}
	return faults
}

// copyFaults takes the number of copies that pending files are to have, and of the files that wait for one. Workers on one host are no fault.
func copyFaults(workers []*clusterpb.WorkerStatus, want int, short int64) (faults []*clusterpb.Fault) {
	known, serving := make(map[string]bool), make(map[string]bool)
	for _, w := range workers {
		if w.GetDeparture() != nil {
			continue
		}
		if known[w.GetHost()] = true; w.GetLive() && !w.GetSilent() && !w.GetHealth().GetUnfit() {
			serving[w.GetHost()] = true
		}
	}
	if host := slices.Collect(maps.Keys(serving)); want > 1 && len(known) > 1 && len(host) == 1 {
		faults = append(faults, &clusterpb.Fault{
			Kind: fewCopies, Subject: host[0],
			Problem: fmt.Sprintf("Pending files have one copy: of %d hosts with workers, only %s serves.", len(known), host[0]),
			Remedy:  "Bring back a worker on another host. It gets the second copies by itself.",
		})
	}
	if short > 0 {
		faults = append(faults, &clusterpb.Fault{
			Kind: fewCopies, Subject: "pending files",
			Problem: fmt.Sprintf("%d pending file(s) have too few copies, which workers are making up.", short),
			Remedy:  "Wait before you stop a host. If the number does not fall, the other workers have no room: see goosefs fsadmin report capacity.",
		})
	}
	return faults
}

func workerFaults(workers []*clusterpb.WorkerStatus) (faults []*clusterpb.Fault) {
	for _, w := range workers {
		at, ago := addressOf(w), (time.Duration(w.GetLastContactMs()) * time.Millisecond).Round(time.Second)
		add := func(kind, problem, remedy string) {
			faults = append(faults, &clusterpb.Fault{Kind: kind, Subject: at, Problem: problem, Remedy: remedy})
		}
		switch {
		case !w.GetLive():
			add(lostWorker, fmt.Sprintf("Worker %s is lost: its last report came %s ago.", at, ago), "Start it on its host.")
			continue
		case w.GetSilent():
			add(silentWorker, fmt.Sprintf("Worker %s is silent: it is connected, but its last report came %s ago.", at, ago),
				"Check whether its process is stopped or its host hangs, and the network between it and the masters. It comes back by itself.")
			continue
		}
		for _, d := range w.GetHealth().GetDisks() {
			problem := fmt.Sprintf("Worker %s has a %s disk at %s: %s.", at, d.GetState(), d.GetPath(), d.GetDetail())
			const replace = "Look at the disk: dmesg, and the worker's log. Mount or replace it, and start the worker again."
			switch {
			case d.GetState() == "damaged":
				add(damagedDisk, problem, "Look at the disk: dmesg, smartctl. It stays in service, and lost bytes are fetched again; goosefs fsadmin report lost lists files that had no other copy.")
			case d.GetState() != "failed":
				add(stalledDisk, problem, "Look at the disk: dmesg, iostat. It comes back into service by itself when it recovers. Otherwise replace it, and start the worker again.")
			case d.GetSpool():
				add(failedSpool, problem, replace)
			default:
				add(failedDisk, problem, replace)
			}
		}
	}
	return faults
}

func cloneFaults(clones map[string]string) (faults []*clusterpb.Fault) {
	for _, at := range slices.Sorted(maps.Keys(clones)) {
		faults = append(faults, &clusterpb.Fault{
			Kind: clonedWorker, Subject: at,
			Problem: fmt.Sprintf("Worker %s is refused: it has the id of worker %s, so the cache folders of one are a copy of the other's.", at, clones[at]),
			Remedy:  "On the host that is the copy, stop the worker, run goosefs formatWorker with the same tiers, and start it again.",
		})
	}
	return faults
}

// sourceFaults takes the failures of the leader's probes, by mount id, and those that workers report. Workers with the same cause share a fault.
func sourceFaults(mounts []metastore.Mount, probed map[int64]string, workers []*clusterpb.WorkerStatus) (faults []*clusterpb.Fault) {
	for _, m := range mounts {
		add := func(how, check string) {
			faults = append(faults, &clusterpb.Fault{
				Kind: source, Subject: m.Path,
				Problem: fmt.Sprintf("The source of %s (%s) %s.", m.Path, secrets.MaskURI(m.UFS), strings.TrimSuffix(how, ".")),
				Remedy:  check + " If its credentials have changed, give all its options anew: goosefs fs updateMount --option KEY=VALUE ... " + m.Path,
			})
		}
		if probed[m.ID] != "" {
			add("fails: "+probed[m.ID], "Check that it runs, and that masters and workers reach it.")
			continue
		}
		byCause := workersByCause(m.ID, workers)
		for _, cause := range slices.Sorted(maps.Keys(byCause)) {
			add(fmt.Sprintf("fails the reads of worker %s: %s", strings.Join(byCause[cause], ", "), cause),
				"Check that it runs, and that each worker has the same keys, CA certificates, DNS, firewall rules and folders as the masters.")
		}
	}
	return faults
}

// workersByCause groups the addresses of the workers that cannot read a mount's source.
func workersByCause(mount int64, workers []*clusterpb.WorkerStatus) map[string][]string {
	byCause := make(map[string][]string)
	for _, w := range workers {
		for _, s := range w.GetHealth().GetSources() {
			if s.GetMountId() == mount && w.GetLive() && !w.GetSilent() {
				byCause[s.GetFailure()] = append(byCause[s.GetFailure()], addressOf(w))
			}
		}
	}
	return byCause
}

func addressOf(w *clusterpb.WorkerStatus) string {
	return wire.HostPort(w.GetHost(), int(w.GetRpcPort()))
}

// costlyRefresh is the kind of a hint. It is no fault, so the metrics do not count it.
const costlyRefresh = "costly_refresh"

// costlyFrom is the number of requests an hour from which a refresh is named.
const costlyFrom = 2000

// Following is how the leader follows the changes in sources, by the paths of their mounts.
type Following struct {
	QueueFailures  map[string]error
	RequestsAnHour map[string]float64 // of the background refresh
}

func (f Following) faults() (faults []*clusterpb.Fault) {
	for _, mount := range slices.Sorted(maps.Keys(f.QueueFailures)) {
		faults = append(faults, &clusterpb.Fault{
			Kind: source, Subject: mount,
			Problem: fmt.Sprintf("The queue of bucket events of %s fails: %s.", mount, strings.TrimSuffix(f.QueueFailures[mount].Error(), ".")),
			Remedy:  "Check the queue's address, and that the mount's keys have sqs:ReceiveMessage and sqs:DeleteMessage. Until then changes may show only after the sync interval.",
		})
	}
	return faults
}

func (f Following) hints() (hints []*clusterpb.Fault) {
	for _, mount := range slices.Sorted(maps.Keys(f.RequestsAnHour)) {
		if n := f.RequestsAnHour[mount]; n >= costlyFrom {
			hints = append(hints, &clusterpb.Fault{
				Kind: costlyRefresh, Subject: mount,
				Problem: fmt.Sprintf("Looking for changes in the source of %s takes %.0f requests an hour while its files are in use: up to $%.0f a month at $0.005 for 1,000 listings.", mount, n, n*24*30*0.005/1000),
				Remedy:  "If changes may show later, set a longer goosefs.user.file.metadata.sync.interval, such as 1h. With bucket events they still show at once.",
			})
		}
	}
	return hints
}

// slowAfter is the delay within a minute from which a FUSE mount that still answers is a fault. A restart of its process costs less.
const slowAfter = 5 * time.Second

// slowMountFaults names the FUSE mounts for which changes of other clients wait. One that is connected but silent delays them only
// until its lease ends, so any delay counts.
func slowMountFaults(sessions []*clusterpb.MountSession) (faults []*clusterpb.Fault) {
	for _, s := range sessions {
		delay := time.Duration(s.GetRecentDelayMs()) * time.Millisecond
		if delay == 0 || delay < slowAfter && !s.GetSilent() {
			continue
		}
		faults = append(faults, &clusterpb.Fault{
			Kind: slowMount, Subject: s.GetHost(),
			Problem: fmt.Sprintf("The FUSE mount %s on %s is slow: changes of other clients have waited %s for it within the last minute.",
				s.GetPoint(), s.GetHost(), delay.Round(100*time.Millisecond)),
			Remedy: "Check whether its process is stopped, its host is short of processors or memory, or its network loses packets. Unmounting it ends the waits.",
		})
	}
	return faults
}
