package worker

import (
	"errors"
	"fmt"

	"goosefs/blockcache"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/daemon/metrics"
)

// health is what the masters are told of disks and sources.
func (w *Worker) health() *clusterpb.WorkerHealth {
	h := &clusterpb.WorkerHealth{Unfit: !w.cache.Fit(), ReportIntervalMs: w.options.Report.Milliseconds()}
	h.Sources, h.ProbeRound = w.sources.health.failing(w.sources.outages())
	for _, f := range w.cache.DiskFaults() {
		h.Disks = append(h.Disks, &clusterpb.WorkerHealth_Disk{Path: f.Path, State: stateOf(f), Detail: f.Detail, Spool: f.Spool})
	}
	for _, f := range w.cache.DamagedDisks() {
		h.Disks = append(h.Disks, &clusterpb.WorkerHealth_Disk{Path: f.Path, State: "damaged", Detail: f.Detail, Spool: f.Spool})
	}
	return h
}

func stateOf(f blockcache.DiskFault) string {
	if f.Stall == blockcache.NoStall {
		return "failed"
	}
	return f.Stall.String()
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
