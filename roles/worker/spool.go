package worker

import (
	"context"
	"os"

	"goosefs/blockcache"
	"goosefs/internal/conf"
	"goosefs/internal/wire"
	"goosefs/roles/daemon/metrics"
)

// Spool is the folder for unpersisted bytes of a worker whose tiers are all in memory. Its path is empty if there is to be none.
func Spool(c *conf.Conf) blockcache.Dir {
	return blockcache.Dir{Path: c.String("goosefs.worker.spool.folder"), Quota: c.Bytes("goosefs.worker.spool.quota")}
}

// createBlock begins a block that a client writes. It goes to a disk, unless the store gets the same bytes or is never to get them.
func (w *Worker) createBlock(ctx context.Context, src *source, block, about int64, adopt *os.File) (*blockcache.Writer, error) {
	if src.GetThrough() || wire.IsCacheOnly(ctx) {
		return w.cache.Create(block, about, !src.GetThrough())
	}
	if adopt != nil {
		return w.cache.Adopt(block, about, adopt)
	}
	return w.cache.CreateDurable(block, about)
}

func (w *Worker) spoolMetrics(p *metrics.Page) {
	u, open := w.cache.SpoolUsage()
	if !open {
		return
	}
	failed := 0.0
	if u.Failed != nil {
		failed = 1
	}
	p.Gauge("goosefs_spool_capacity_bytes", "Bytes that the spool may hold. A worker has one if all its tiers are in memory.", float64(u.Quota))
	p.Gauge("goosefs_spool_used_bytes", "Bytes in the spool, which are not persisted yet.", float64(u.Used))
	p.Gauge("goosefs_spool_failed", "1 if the spool is out of service.", failed)
}
