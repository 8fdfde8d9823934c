package worker

import (
	"sync"
	"sync/atomic"

	"goosefs/blockcache"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/daemon/metrics"
	"goosefs/ufs/link"
)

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
