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
