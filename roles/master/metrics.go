package master

import (
	"context"
	"strconv"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/raftlog"
	"goosefs/roles/daemon/metrics"
	"goosefs/roles/master/core"
	"goosefs/roles/master/writeback"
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
	p.Counter("goosefs_master_read_through_bytes_total", "Bytes that this master has read from sources for clients that reached no worker.", float64(m.readThrough.Sent()))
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
	var report *clusterpb.BacklogReport
	if co.WithLog(func(l *writeback.Log) (err error) {
		report, err = l.Backlog(context.Background(), &clusterpb.BacklogRequest{Path: "/"})
		return err
	}) != nil {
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
