package health

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/ufs"
)

const (
	probeEvery  = 15 * time.Second // at most, for one source
	probeWithin = 10 * time.Second
	probeAgain  = time.Second // after a failure, which counts only if it repeats
)

// sources has the last probe of each source. A probe costs a request, so a source that works is probed only when somebody asks for that.
type sources struct {
	probe func(context.Context, metastore.Mount) error
	start func(work func(context.Context))

	mu     sync.Mutex
	probes map[int64]*probe // by mount id
}

// probe is guarded by the lock of sources.
type probe struct {
	mount   metastore.Mount // a change of its options voids the result
	failure string          // empty: the source has answered
	ended   time.Time
	running chan struct{} // closed when the probe under way has ended; nil: there is none
}

// await returns when all sources have a recent probe, or ctx ends.
func (s *sources) await(ctx context.Context, mounts []metastore.Mount) {
	var running []chan struct{}
	s.mu.Lock()
	for _, m := range mounts {
		if p := s.refreshLocked(m); p.running != nil {
			running = append(running, p.running)
		}
	}
	s.mu.Unlock()
	for _, ended := range running {
		select {
		case <-ended:
		case <-ctx.Done():
		}
	}
}

// failing returns why the last probes have failed, by mount id, and has those repeated.
func (s *sources) failing(mounts []metastore.Mount) map[int64]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.probes, func(id int64, _ *probe) bool {
		return !slices.ContainsFunc(mounts, func(m metastore.Mount) bool { return m.ID == id })
	})
	failures := make(map[int64]string)
	for _, m := range mounts {
		if p := s.probes[m.ID]; p != nil && p.failure != "" {
			failures[m.ID] = s.refreshLocked(m).failure
		}
	}
	return failures
}

// refreshLocked starts a probe if one is due.
func (s *sources) refreshLocked(m metastore.Mount) *probe {
	p := s.probes[m.ID]
	if p == nil || p.mount.UFS != m.UFS || !maps.Equal(p.mount.Options, m.Options) {
		if s.probes == nil {
			s.probes = make(map[int64]*probe)
		}
		p = &probe{mount: m}
		s.probes[m.ID] = p
	}
	if p.running != nil || time.Since(p.ended) < probeEvery {
		return p
	}
	p.running = make(chan struct{})
	s.start(func(ctx context.Context) {
		failure := s.try(ctx, m)
		s.mu.Lock()
		defer s.mu.Unlock()
		close(p.running)
		p.failure, p.ended, p.running = failure, time.Now(), nil
	})
	return p
}

func (s *sources) try(ctx context.Context, m metastore.Mount) (failure string) {
	ctx, cancel := context.WithTimeout(ctx, probeWithin)
	defer cancel()
	err := s.probe(ctx, m)
	if err != nil {
		select {
		case <-time.After(probeAgain):
			if again := s.probe(ctx, m); again == nil || ctx.Err() == nil {
				err = again
			}
		case <-ctx.Done():
			return "no answer within " + probeWithin.String()
		}
	}
	if err == nil {
		return ""
	}
	return ufs.WithoutPath(err).Error()
}

const pollWorkersEvery = 20 * time.Millisecond

// workerProbes has the workers probe the sources, since each has its own credentials, certificates and network. The results come with their
// reports. A round is valid for probeEvery, unless workers or mounts change. mu is held during a round.
type workerProbes struct {
	mu      sync.Mutex
	ended   time.Time
	mounts  []metastore.Mount
	workers map[int64]int64 // start times, by id
}

// await returns when the workers have reported a recent round, or have had the time to.
func (p *workerProbes) await(ctx context.Context, leader Leader, mounts []metastore.Mount) {
	p.mu.Lock()
	defer p.mu.Unlock()
	round := time.Now().UnixNano()
	asked := pendingWorkers(leader.Workers(), round)
	if time.Since(p.ended) < probeEvery && maps.Equal(asked, p.workers) && slices.EqualFunc(mounts, p.mounts, sameMount) {
		return
	}
	leader.ProbeOnWorkers(round, mounts)
	for end := time.Now().Add(probeWithin); len(pendingWorkers(leader.Workers(), round)) > 0 && time.Now().Before(end); {
		if !ufs.Sleep(ctx, pollWorkersEvery) {
			return
		}
	}
	p.ended, p.mounts, p.workers = time.Now(), mounts, asked
}

// pendingWorkers returns the start times, by id, of the workers that have not reported a round.
func pendingWorkers(workers []*clusterpb.WorkerStatus, round int64) map[int64]int64 {
	pending := make(map[int64]int64)
	for _, w := range workers {
		if h := w.GetHealth(); w.GetLive() && !w.GetSilent() && h.GetProbeRound() != round {
			pending[w.GetWorkerId()] = w.GetStartTimeMs()
		}
	}
	return pending
}

func sameMount(a, b metastore.Mount) bool {
	return a.ID == b.ID && a.UFS == b.UFS && maps.Equal(a.Options, b.Options)
}
