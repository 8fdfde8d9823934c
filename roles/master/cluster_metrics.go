package master

import (
	"strconv"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/daemon/metrics"
)

// clusterMetrics tells the sums over the whole cluster, under GooseFS's names. Only the leader does: so they are there once,
// however many masters are asked.
func (m *Master) clusterMetrics(p *metrics.Page) {
	now := m.core.Now()
	var sum clusterSum
	tiers := make(map[string]*clusterpb.TierUsage)
	for _, w := range m.core.Workers.Status(now) {
		sum.add(w, now, tiers)
	}
	local, localRate := m.localReads(now)
	counter := func(name, help string, n int64) { p.Counter("Cluster_"+name, help, float64(n)) }
	gauge := func(name, help string, n int64) { p.Gauge("Cluster_"+name, help, float64(n)) }
	gauge("Workers", "Live workers.", sum.live)
	gauge("LostWorkers", "Workers that do not report any more.", sum.lost)
	gauge("BlocksCached", "Blocks of which live workers hold something.", sum.blocks)
	counter("BlocksEvicted", "Blocks that live workers evicted.", sum.evicted)
	counter("ChunksDamaged", "Cached chunks that failed a check, and were dropped.", sum.damaged)
	gauge("CapacityTotal", "Bytes that live workers may cache.", sum.quota)
	gauge("CapacityUsed", "Bytes that live workers have cached.", sum.used)
	gauge("CapacityFree", "Bytes that live workers may cache besides.", max(0, sum.quota-sum.used))
	counter("BytesReadLocal", "Bytes that clients read from the disk of a worker on their own host.", local)
	gauge("BytesReadLocalThroughput", "The same, a minute, on average since this master began to count.", localRate)
	for _, name := range []string{"Remote", "Alluxio"} { // dashboards of Fluid know the second name
		counter("BytesRead"+name, "Bytes that workers sent to clients from the cache.", sum.cached)
		gauge("BytesRead"+name+"Throughput", "The same, a minute, on average since each worker began to count.", sum.cachedRate)
	}
	counter("BytesReadUfsAll", "Bytes that workers fetched from under file systems.", sum.fetched)
	gauge("BytesReadUfsThroughput", "The same, a minute, on average since each worker began to count.", sum.fetchedRate)
	reported := make(map[string]int64)
	for _, name := range []string{"Client." + wire.LocalMetric, "Client." + wire.PassthroughMetric} {
		reported[name] = int64(m.clientMetrics.counter(name))
	}
	trafficMetrics(p, sum.traffic.Plus(wire.HitsOfClients(reported)))
	files := m.core.Store.Stats()
	p.Gauge("Master_TotalPaths", "Files and directories in the namespace.", float64(files.Files+files.Dirs))
	p.Gauge("Master_FilesCompleted", "Files in the namespace.", float64(files.Files))
	pinned := 0
	for _, one := range m.core.Settings.Current().List() {
		if one.GetPinned() {
			pinned++
		}
	}
	p.Gauge("Master_FilesPinned", "Paths that are pinned; a directory counts as one.", float64(pinned))
	for _, mount := range m.core.Store.Mounts() {
		p.Gauge("goosefs_mount_info", "1, with the number and the path of a mount: goosefs_ufs_ metrics have the number.", 1,
			"mount", strconv.FormatInt(mount.ID, 10), "path", pathLabel(m.core, mount))
	}
	for alias, t := range tiers {
		p.Gauge("goosefs_cluster_cache_capacity_bytes", "Bytes that live workers may cache, by tier.", float64(t.GetQuota()), "tier", alias)
		p.Gauge("goosefs_cluster_cache_used_bytes", "Bytes that live workers have cached, by tier.", float64(t.GetUsed()), "tier", alias)
	}
}

func trafficMetrics(p *metrics.Page, c wire.Hits) {
	p.Counter("goosefs_cluster_read_bytes_total", "Bytes that programs read. Those beyond the missed ones are hits.", float64(c.Read))
	p.Counter("goosefs_cluster_missed_bytes_total", "Bytes that sources sent for readers, on demand or ahead of them.", float64(c.Misses))
	p.Counter("goosefs_cluster_wasted_bytes_total", "Bytes of readahead that their readers left.", float64(c.Wasted))
	p.Counter("goosefs_cluster_passthrough_bytes_total", "An upper bound of what kernels read by passthrough, which is neither hit nor miss.", float64(c.Passthrough))
}

// localReads are the bytes that clients read from disks of their own hosts, since this master counts, and how many a minute.
func (m *Master) localReads(now time.Time) (bytes, rate int64) {
	since, _ := m.core.Sources.Meters.Counts() // which are cleared together with what clients report
	bytes = int64(m.clientMetrics.counter("Client.BytesReadLocal"))
	return bytes, perMinute(bytes, now.Sub(since))
}

// clusterSum is what all workers report. What a lost one held is not counted, nor what it did.
type clusterSum struct {
	live, lost, blocks, evicted, damaged int64
	quota, used                          int64 // bytes
	cached, fetched                      int64 // bytes that readers got from the cache, and that were fetched
	cachedRate, fetchedRate              int64 // a minute
	traffic                              wire.Hits
}

func (s *clusterSum) add(w *clusterpb.WorkerStatus, now time.Time, tiers map[string]*clusterpb.TierUsage) {
	if !w.GetLive() {
		s.lost++
		return
	}
	s.live++
	s.blocks += w.GetBlocks()
	c := w.GetCounters()
	age := now.Sub(time.UnixMilli(max(w.GetStartTimeMs(), c.GetSinceMs())))
	s.traffic = s.traffic.Plus(wire.HitsOfWorker(c))
	s.evicted += c.GetBlocksEvicted()
	s.damaged += c.GetChunksDamaged()
	s.cached += c.GetBytesFromCache()
	s.fetched += c.GetBytesFromUfs()
	s.cachedRate += perMinute(c.GetBytesFromCache(), age)
	s.fetchedRate += perMinute(c.GetBytesFromUfs(), age)
	for _, t := range w.GetTiers() {
		s.quota += t.GetQuota()
		s.used += t.GetUsed()
		sum := tiers[t.GetAlias()]
		if sum == nil {
			sum = new(clusterpb.TierUsage)
			tiers[t.GetAlias()] = sum
		}
		sum.Quota += t.GetQuota()
		sum.Used += t.GetUsed()
	}
}

// perMinute is a mean over the whole minutes of d, all of it in the first one: what GooseFS calls a throughput.
func perMinute(bytes int64, d time.Duration) int64 { return bytes / max(1, int64(d/time.Minute)) }
