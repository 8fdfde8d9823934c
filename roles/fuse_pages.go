package roles

import (
	"context"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/roles/daemon"
	"goosefs/roles/daemon/metrics"
)

// mountPages are the web pages of a mount.
func mountPages(fs *client.FS, m *fuse.Mounted) daemon.PageService {
	return daemon.PageService{
		Ready: func(ctx context.Context) error { _, err := fs.Leader(ctx); return err },
		Leader: func(ctx context.Context) string {
			c, _ := fs.Cluster(ctx)
			return c.Leader
		},
		Metrics: func(p *metrics.Page) {
			for operation, took := range m.Latencies() {
				p.Histogram("goosefs_fuse_duration_seconds", "Time that an answer to the kernel took.", took, "operation", operation)
			}
			mountMetrics(p, m.Stats())
		},
	}
}

func mountMetrics(p *metrics.Page, s fuse.Stats) {
	p.Gauge("goosefs_fuse_open_files", "Files that are open.", float64(s.Open))
	p.Gauge("goosefs_fuse_watching", "Whether the leading master tells this mount of changes.", metrics.Truth(s.Watched))
	p.Counter("goosefs_fuse_read_bytes_total", "Bytes that programs read through the mount. What the kernel reads itself, or had cached, is not among them.", float64(s.Bytes))
	p.Counter("goosefs_fuse_failures_total", "Requests that failed, but for files that do not exist or have changed.", float64(s.Failed))
	p.Counter("goosefs_fuse_direct_opens_total", "Opens of files that are read from the disk of a worker on the same host.", float64(s.Direct))
	p.Counter("goosefs_fuse_passthrough_opens_total", "Opens of files that the kernel itself reads from that disk.", float64(s.Passed))
	p.Counter("goosefs_fuse_streamed_opens_total", "Opens of files that are read from a worker's stream.", float64(s.Streams))
	p.Counter("goosefs_fuse_invalidated_paths_total", "Paths that masters told the mount to forget.", float64(s.Forgotten))
	p.Counter("goosefs_fuse_prefetched_files_total", "Files that were loaded before a program opened them, and whether one did.", float64(s.Used), "used", "true")
	p.Counter("goosefs_fuse_prefetched_files_total", "Files that were loaded before a program opened them, and whether one did.", float64(s.Vain), "used", "false")
}
