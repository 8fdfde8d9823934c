package worker

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"goosefs/blockcache"
	"goosefs/roles/metrics"
	"goosefs/ufs/limit"
	"goosefs/wire/clusterpb"
)

// sourceFailsFor is how long after its last failed read a source is reported. One that is repaired may not be read again for long.
const sourceFailsFor = 45 * time.Second

// health is what the masters are told of disks and sources.
func (w *Worker) health() *clusterpb.WorkerHealth {
	h := &clusterpb.WorkerHealth{Unfit: !w.cache.Fit(), ReportIntervalMs: w.options.Report.Milliseconds(), Sources: w.sources.failing()}
	for _, f := range w.cache.DiskFaults() {
		h.Disks = append(h.Disks, &clusterpb.WorkerHealth_Disk{Path: f.Path, State: stateOf(f), Detail: f.Detail, Spool: f.Spool})
	}
	return h
}

func stateOf(f blockcache.DiskFault) string {
	if f.Stall == blockcache.NoStall {
		return "failed"
	}
	return f.Stall.String()
}

// failing lists the sources whose last reads have all failed.
func (s *sources) failing() (found []*clusterpb.WorkerHealth_Source) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, m := range s.mu.ufs {
		if cause := m.breaker.Failing(sourceFailsFor); cause != nil {
			found = append(found, &clusterpb.WorkerHealth_Source{MountId: id, Failure: limit.WithoutPath(cause).Error()})
		}
	}
	slices.SortFunc(found, func(a, b *clusterpb.WorkerHealth_Source) int { return cmp.Compare(a.GetMountId(), b.GetMountId()) })
	return found
}

// checkDisks fails if this worker can cache nothing, or can take no writes, for the state of its disks.
func (w *Worker) checkDisks() error {
	if w.cache.Fit() && !w.cache.WritesHang() {
		return nil
	}
	var all []error
	for _, f := range w.cache.DiskFaults() {
		all = append(all, fmt.Errorf("the disk of %s is out of service (%s): %s", f.Path, stateOf(f), f.Detail))
	}
	return errors.Join(all...)
}

func (w *Worker) diskMetrics(p *metrics.Page) {
	counts := map[string]int{"slow": 0, "hung": 0, "failed": 0}
	for _, f := range w.cache.DiskFaults() {
		counts[stateOf(f)]++
	}
	for state, n := range counts {
		p.Gauge("goosefs_worker_faulty_disks", "Folders of the cache and the spool whose disk is slow, hung or failed.", float64(n), "state", state)
	}
}
