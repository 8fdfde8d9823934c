package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/daemon/metrics"
	"goosefs/ufs/link"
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

// counts are what a worker counts for its masters, since it started or since they were cleared.
type counts struct {
	cache                *blockcache.Cache
	meters               *link.Meters
	fromCache            atomic.Int64 // bytes
	fromUFS              atomic.Int64 // bytes
	sent, loaded, wasted atomic.Int64 // bytes, see clusterpb.Counters
	fetches              atomic.Int64 // in flight
	shortCircuits        atomic.Int64 // descriptors, ever
	socketRequests       atomic.Int64 // ever
	written              atomic.Int64 // bytes of blocks
	failed               atomic.Int64 // reads and writes
	reads                atomic.Int64
	readTime             atomic.Int64 // nanoseconds

	mu struct {
		sync.Mutex
		evicted, damaged int64 // the cache's counts when they were cleared last
	}
}

func (c *counts) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, count := range []*atomic.Int64{&c.fromCache, &c.fromUFS, &c.sent, &c.loaded, &c.wasted, &c.written, &c.failed, &c.reads, &c.readTime} {
		count.Store(0)
	}
	c.meters.Clear()
	stats := c.cache.Stats()
	c.mu.evicted, c.mu.damaged = stats.EvictedBlocks, stats.Damaged
}

func (c *counts) report() *clusterpb.Counters {
	c.mu.Lock()
	defer c.mu.Unlock()
	stats := c.cache.Stats()
	requests, since := metrics.UsageReport(c.meters)
	return &clusterpb.Counters{
		SinceMs: since, Requests: requests,
		BytesFromCache: c.fromCache.Load(), BytesFromUfs: c.fromUFS.Load(),
		BytesSent: c.sent.Load(), BytesLoaded: c.loaded.Load(), BytesWasted: c.wasted.Load(), Fetches: c.fetches.Load(),
		BytesWritten: c.written.Load(), StreamsFailed: c.failed.Load(), Reads: c.reads.Load(), ReadNanos: c.readTime.Load(),
		BlocksEvicted: stats.EvictedBlocks - c.mu.evicted, ChunksDamaged: stats.Damaged - c.mu.damaged,
	}
}

const (
	hotHalfLife = time.Minute // what was read that long ago counts half
	hotKept     = 1000        // files
	hotTold     = 20          // files
)

// hotFiles counts the bytes that streams read of each file lately. The zero value is ready.
type hotFiles struct {
	mu struct {
		sync.Mutex
		bytes  map[int64]int64 // by file id
		halved time.Time
	}
}

func (h *hotFiles) add(file, bytes int64, now time.Time) {
	if bytes <= 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ageLocked(now)
	h.mu.bytes[file] += bytes
	if len(h.mu.bytes) > hotKept {
		for _, cold := range h.rankedLocked()[hotKept/2:] {
			delete(h.mu.bytes, cold)
		}
	}
}

// ageLocked halves what is known for each half-life that has passed.
func (h *hotFiles) ageLocked(now time.Time) {
	if h.mu.bytes == nil {
		h.mu.bytes, h.mu.halved = make(map[int64]int64), now
	}
	times := int64(now.Sub(h.mu.halved) / hotHalfLife)
	if times <= 0 {
		return
	}
	h.mu.halved = h.mu.halved.Add(time.Duration(times) * hotHalfLife)
	for file := range h.mu.bytes {
		h.mu.bytes[file] >>= min(times, 63)
	}
	maps.DeleteFunc(h.mu.bytes, func(_, bytes int64) bool { return bytes == 0 })
}

// rankedLocked are all files, the hottest first.
func (h *hotFiles) rankedLocked() []int64 {
	return slices.SortedFunc(maps.Keys(h.mu.bytes), func(a, b int64) int {
		return cmp.Or(cmp.Compare(h.mu.bytes[b], h.mu.bytes[a]), cmp.Compare(a, b))
	})
}

// hottest are the files of which most was read.
func (h *hotFiles) hottest(now time.Time) (list []*clusterpb.HotFile) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ageLocked(now)
	ranked := h.rankedLocked()
	for _, file := range ranked[:min(hotTold, len(ranked))] {
		list = append(list, &clusterpb.HotFile{FileId: file, Bytes: h.mu.bytes[file]})
	}
	return list
}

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

// probeService lets clients compare the speed of workers.
type probeService struct {
	clusterpb.UnimplementedProbeServer
}

// Ping answers with as many zeros as were asked for, up to a frame.
func (probeService) Ping(_ context.Context, req *clusterpb.PingRequest) (*clusterpb.PingReply, error) {
	return &clusterpb.PingReply{Padding: make([]byte, min(max(req.GetBytes(), 0), wire.MaxFrame))}, nil
}
