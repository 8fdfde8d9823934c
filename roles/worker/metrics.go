package worker

import (
	"context"
	"fmt"
	"strings"

	"goosefs/roles/daemon/metrics"
)

// Metrics tells what this worker counts.
func (w *Worker) Metrics(p *metrics.Page) {
	w.calls.Tell(p)
	p.Refusals(w.limiter.Refusals())
	stats, counted := w.cache.Stats(), w.counts.report()
	read := func(from string, bytes int64) {
		p.Counter("goosefs_worker_read_bytes_total", "Bytes that readers got from the cache, and bytes that were fetched from under file systems for them or for the cache.",
			float64(bytes), "from", from)
	}
	read("cache", counted.GetBytesFromCache())
	read("source", counted.GetBytesFromUfs())
	_, requests := w.counts.meters.Counts()
	p.Requests(requests)
	p.Counter("goosefs_worker_short_circuits_total", "Descriptors of cached files that were passed to clients on the same host.", float64(w.counts.shortCircuits.Load()))
	p.Counter("goosefs_worker_short_circuit_requests_total", "Requests of clients on the same host over the worker's socket.", float64(w.counts.socketRequests.Load()))
	p.Gauge("goosefs_worker_masters", "Masters that know what this worker holds.", float64(w.registrations()))

	p.Counter("goosefs_cache_hits_total", "Reads of the cache that found all that they wanted.", float64(stats.Hits))
	p.Counter("goosefs_cache_misses_total", "Reads of the cache that came to a chunk that is not there.", float64(stats.Misses))
	p.Counter("goosefs_cache_written_bytes_total", "Bytes that were put into the cache.", float64(stats.BytesKept))
	p.Counter("goosefs_cache_refused_bytes_total", "Bytes for which the cache had no room, or that could not be written.", float64(stats.NotKeptBytes))
	p.Counter("goosefs_cache_evicted_blocks_total", "Blocks that were evicted.", float64(stats.EvictedBlocks))
	p.Counter("goosefs_cache_evicted_bytes_total", "Bytes that were evicted.", float64(stats.EvictedBytes))
	p.Counter("goosefs_cache_damaged_chunks_total", "Chunks that failed a check, and were dropped.", float64(stats.Damaged))
	p.Counter("goosefs_cache_scrubbed_bytes_total", "Bytes that the scrubber read from the disks and checked.", float64(stats.Scrubbed))
	p.Counter("goosefs_cache_scrub_passes_total", "Passes of the scrubber over the whole cache that have ended.", float64(stats.ScrubPasses))
	p.Counter("goosefs_cache_scrub_damaged_chunks_total", "Chunks that the scrubber found damaged on a disk.", float64(stats.Rotten))
	w.tierMetrics(p)
	w.spoolMetrics(p)
	w.diskMetrics(p)
}

func (w *Worker) tierMetrics(p *metrics.Page) {
	var quota, used int64
	for _, t := range w.cache.Usage() {
		failed := 0
		for _, d := range t.Dirs {
			if d.Failed != nil {
				failed++
			}
		}
		p.Gauge("goosefs_cache_capacity_bytes", "Bytes that a tier may hold.", float64(t.Quota), "tier", t.Alias)
		p.Gauge("goosefs_cache_used_bytes", "Bytes that a tier holds.", float64(t.Used), "tier", t.Alias)
		p.Gauge("goosefs_cache_failed_folders", "Folders of a tier that are out of service.", float64(failed), "tier", t.Alias)
		quota, used = quota+t.Quota, used+t.Used
	}
	p.Gauge("Worker_CapacityTotal", "Bytes that this worker may cache.", float64(quota))
	p.Gauge("Worker_CapacityUsed", "Bytes that this worker has cached.", float64(used))
	p.Gauge("Worker_CapacityFree", "Bytes that this worker may cache besides.", float64(max(0, quota-used)))
}

// registrations is how many masters know what this worker holds.
func (w *Worker) registrations() (n int) {
	for _, m := range w.reports.masters() {
		if m.isConnected() {
			n++
		}
	}
	return n
}

// Ready says why this worker does not do its job: no master knows what it holds, or its disks are out of service.
func (w *Worker) Ready(context.Context) error {
	if w.registrations() > 0 {
		return w.checkDisks()
	}
	return fmt.Errorf("this worker is not registered: none of the masters %s has taken in its report", strings.Join(w.options.Masters, ", "))
}

// Leader is the address of the leading master, if one answers.
func (w *Worker) Leader(ctx context.Context) string {
	c, _ := w.masters.Cluster(ctx)
	return c.Leader
}
