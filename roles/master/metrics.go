package master

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/raftlog"
	"goosefs/roles/daemon/metrics"
	"goosefs/roles/master/core"

	"google.golang.org/protobuf/proto"
)

// Metrics tells what this master counts.
func (m *Master) Metrics(p *metrics.Page) {
	m.calls.Tell(p)
	p.Refusals(m.limiter.Refusals())
	for _, o := range m.operations() {
		p.Counter("Master_"+o.name, o.help, float64(o.count))
	}
	_, requests := m.core.Sources.Meters.Counts()
	p.Requests(requests)
	p.Counter("goosefs_master_read_through_bytes_total", "Bytes that this master has read from sources for clients that reached no worker.", float64(m.readThrough.sent.Load()))
	if !m.core.Quorum.Joined() {
		return
	}
	role, _ := m.core.Raft.Watch()
	raftMetrics(m.core, p, role)
	namespaceMetrics(m.core, p)
	if role.Leader == m.core.Identity.ID {
		m.clusterMetrics(p)
		writebackMetrics(m.core, p)
		m.healthMetrics(p)
	}
	if t := m.core.CurrentTerm(); t != nil {
		t.SessionMetrics(p)
	}
}

// operation is what a master did for clients, under GooseFS's name.
type operation struct {
	name, help string
	count      int64
}

// operations are those that GooseFS counts, since this master started.
func (m *Master) operations() []operation {
	all := func(method string) int64 { n, _ := m.calls.Count(method); return n }
	done := func(method string) int64 { _, n := m.calls.Count(method); return n }
	return []operation{
		{"CompleteFileOps", "Calls to complete a file.", all(pb.FileSystemMasterClientService_CompleteFile_FullMethodName)},
		{"CreateDirectoryOps", "Calls to create a directory.", all(pb.FileSystemMasterClientService_CreateDirectory_FullMethodName)},
		{"CreateFileOps", "Calls to create a file.", all(pb.FileSystemMasterClientService_CreateFile_FullMethodName)},
		{"DeletePathOps", "Calls to remove a file or directory.", all(pb.FileSystemMasterClientService_Remove_FullMethodName)},
		{"DirectoriesCreated", "Calls that created a directory.", done(pb.FileSystemMasterClientService_CreateDirectory_FullMethodName)},
		{"FileInfosGot", "Files and directories of which clients were told what they are.", m.core.InfosGot.Load()},
		{"FilesFreed", "Calls that freed the cache of a file or directory.", done(pb.FileSystemMasterClientService_Free_FullMethodName)},
		{"MountOps", "Calls to mount an under file system.", all(pb.FileSystemMasterClientService_Mount_FullMethodName)},
		{"RenamePathOps", "Calls to rename a file or directory.", all(pb.FileSystemMasterClientService_Rename_FullMethodName)},
		{"UnmountOps", "Calls to unmount an under file system.", all(pb.FileSystemMasterClientService_Unmount_FullMethodName)},
	}
}

func raftMetrics(co *core.Core, p *metrics.Page, role raftlog.Role) {
	status := co.Raft.Status()
	p.Gauge("goosefs_raft_leading", "Whether this master leads.", metrics.Truth(role.Leading))
	p.Gauge("goosefs_raft_leader_known", "Whether this master knows a leading master.", metrics.Truth(status.Leader != 0))
	p.Gauge("goosefs_raft_members", "Masters that belong to the cluster.", float64(len(status.Members)))
	p.Gauge("goosefs_raft_term", "The term: it grows with each election.", float64(status.Term))
	p.Gauge("goosefs_raft_committed_index", "The last entry that a majority of masters is known to have.", float64(status.Commit))
	p.Gauge("goosefs_raft_applied_index", "The last entry that is in this master's namespace.", float64(co.Store.Stats().Applied))
	p.Gauge("goosefs_raft_disk_full", "Whether this master's disk is too full for changes.", metrics.Truth(status.Full || co.Store.Full()))
	p.Histogram("goosefs_raft_commit_duration_seconds", "Time until a change that this master proposed was agreed on and applied.", co.Raft.CommitLatency())
	p.Histogram("goosefs_raft_sync_duration_seconds", "Time to write and sync a batch of the journal to the disk.", co.Raft.SyncLatency())
}

func namespaceMetrics(co *core.Core, p *metrics.Page) {
	stats := co.Store.Stats()
	p.Gauge("goosefs_namespace_files", "Files in the namespace.", float64(stats.Files))
	p.Gauge("goosefs_namespace_directories", "Directories in the namespace.", float64(stats.Dirs))
	p.Gauge("goosefs_namespace_mounts", "Under file systems that are mounted.", float64(stats.Mounts))
	p.Gauge("goosefs_namespace_removed_trees", "Removed directories whose entries are still to be removed.", float64(stats.Trash))
	p.Gauge("goosefs_namespace_database_bytes", "Size of the database of the namespace.", float64(stats.DatabaseBytes))
	p.Gauge("goosefs_namespace_unwritten_records", "Changed records that are not in the database yet; the journal has them.", float64(stats.Pending))
}

// pathLabel is the path of a mount, or its number if some users may not know the path: metrics need no login.
func pathLabel(co *core.Core, mount metastore.Mount) string {
	if co.Rights.Public(mount.Path) {
		return mount.Path
	}
	return "#" + strconv.FormatInt(mount.ID, 10)
}

// writebackMetrics tells the pending changes of every mount, also where there are none. If they cannot be counted it tells nothing.
func writebackMetrics(co *core.Core, p *metrics.Page) {
	report, err := co.Backlog(context.Background(), &clusterpb.BacklogRequest{Path: "/"})
	if err != nil {
		return
	}
	byPath := make(map[string]*clusterpb.MountBacklog)
	for _, b := range report.GetMounts() {
		byPath[b.GetPath()] = b
	}
	for _, mount := range co.Store.Mounts() {
		b, p := byPath[mount.Path], p.With("path", pathLabel(co, mount))
		p.Gauge("goosefs_writeback_changes", "Changes that the under file system of a mount has yet to follow.", float64(b.GetChanges()))
		p.Gauge("goosefs_writeback_bytes", "Bytes of files that the under file system of a mount has not got.", float64(b.GetBytes()))
		p.Gauge("goosefs_writeback_oldest_age_seconds", "How long the oldest pending change of a mount has waited.", float64(b.GetOldestAgeMs())/1000)
		stopped := int64(0)
		if b.GetStopped() {
			stopped = b.GetChanges()
		}
		for reason, n := range map[string]int64{"parked": b.GetParked(), "failing": b.GetFailing(), "stopped": stopped} {
			p.Gauge("goosefs_writeback_held_changes", "Pending changes that are parked, whose last try failed, or whose mount is not written.", float64(n), "reason", reason)
		}
	}
}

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

// metricsService is GooseFS's service about metrics: clients report theirs to it. Official clients do so every ten seconds.
type metricsService struct {
	pb.UnimplementedMetricsMasterClientServiceServer
	*Master
	cleared atomic.Pointer[[]operation] // the operations when they were cleared
}

// MetricsHeartbeat takes in what clients counted since they reported last. What has no name, or no value, is passed over: a
// client cannot do anything about it.
func (s *metricsService) MetricsHeartbeat(_ context.Context, req *pb.MetricsHeartbeatPRequest) (*pb.MetricsHeartbeatPResponse, error) {
	for _, client := range req.GetOptions().GetClientMetrics() {
		for _, m := range client.GetMetrics() {
			s.clientMetrics.add(m)
		}
	}
	return &pb.MetricsHeartbeatPResponse{}, nil
}

// GetMetrics tells what all clients together have counted since this master started or was told to begin anew, how much of it they
// read a minute, and which operations this master has served.
func (s *metricsService) GetMetrics(context.Context, *pb.GetMetricsPOptions) (*pb.GetMetricsPResponse, error) {
	all := s.clientMetrics.all()
	before := s.cleared.Load()
	for i, o := range s.operations() {
		if before != nil {
			o.count -= (*before)[i].count
		}
		all["Master."+o.name] = &pb.MetricValue{DoubleValue: proto.Float64(float64(o.count)), MetricType: pb.MetricType_COUNTER.Enum()}
	}
	_, rate := s.localReads(s.core.Now())
	all["Cluster.BytesReadLocalThroughput"] = &pb.MetricValue{DoubleValue: proto.Float64(float64(rate)), MetricType: pb.MetricType_GAUGE.Enum()}
	return &pb.GetMetricsPResponse{Metrics: all}, nil
}

// ClearMetrics begins anew.
func (s *metricsService) ClearMetrics(context.Context, *pb.ClearMetricsPRequest) (*pb.ClearMetricsPResponse, error) {
	operations := s.operations()
	s.cleared.Store(&operations)
	s.clientMetrics.clear()
	s.core.Sources.Meters.Clear()
	return &pb.ClearMetricsPResponse{}, nil
}

// Limits of what a master remembers of clients' metrics, whatever clients send.
const (
	metricsKept    = 1000
	metricNameMost = 200 // bytes
)

// clientMetrics are the sums of what clients report: soft state of each master. A counter is what came since the last report,
// so it is added; of a gauge there is no sum over clients that come and go, so it is not kept.
type clientMetrics struct {
	mu struct {
		sync.Mutex
		counters map[string]float64 // by name, with "Client." before it
	}
}

func newClientMetrics() *clientMetrics {
	c := &clientMetrics{}
	c.clear()
	return c
}

func (c *clientMetrics) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.counters = make(map[string]float64)
}

// add takes one metric in: its name comes without the "Client." that it is known by.
func (c *clientMetrics) add(m *pb.Metric) {
	if m.GetMetricType() != pb.MetricType_COUNTER || m.GetName() == "" || len(m.GetName()) > metricNameMost || !(m.GetValue() > 0) {
		return
	}
	name := "Client." + m.GetName()
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, known := c.mu.counters[name]; known || len(c.mu.counters) < metricsKept {
		c.mu.counters[name] += m.GetValue()
	}
}

// counter is one sum; 0 if no client reported any.
func (c *clientMetrics) counter(name string) float64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.counters[name]
}

func (c *clientMetrics) all() map[string]*pb.MetricValue {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make(map[string]*pb.MetricValue, len(c.mu.counters))
	for name, value := range c.mu.counters {
		all[name] = &pb.MetricValue{DoubleValue: proto.Float64(value), MetricType: pb.MetricType_COUNTER.Enum()}
	}
	return all
}
