// Package health finds the faults of a cluster that its leader can know of. Doctor, the console and the metrics all show this one list,
// so they agree.
//
//	faults.go   words what is wrong, from what is known: pure functions
//	sources.go  probes the sources, and has the workers do so
//	health.go   serves the calls, and takes the heartbeats of proxies
//
// Where do doctor's faults come from? The leader makes one list for doctor, the console and the metrics (faults.go).
package health

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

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
