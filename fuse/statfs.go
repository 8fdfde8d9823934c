package fuse

import (
	"context"
	"path"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

const (
	capacityAge   = time.Second     // how old an answer to df may be
	capacityWait  = 2 * time.Second // how long df waits for a fresh one
	statfsBlock   = 4096
	unlimitedSize = 1 << 50 // bytes; what other mounts of buckets show
)

// cacheUsage is what df shows of the cluster's cache.
type cacheUsage struct {
	total, used int64 // bytes, of live workers; what they may evict is not used
	blocks      int64 // held by them
}

// cacheUsageOf sums up the live workers.
func cacheUsageOf(workers []client.Worker) cacheUsage {
	var r cacheUsage
	for _, w := range workers {
		if !w.Live {
			continue
		}
		r.blocks += w.Blocks
		for _, t := range w.Tiers {
			r.total += t.Quota
			r.used += min(t.Used-t.Evictable, t.Quota)
		}
	}
	return r
}

// StatFs tells how much room there is.
func (s *fileSystem) StatFs(cancel <-chan struct{}, header *gofuse.InHeader, out *gofuse.StatfsOut) gofuse.Status {
	ctx, stop := s.m.request(cancel, header)
	defer stop()
	ctx, stopTimer := context.WithTimeout(ctx, capacityWait)
	defer stopTimer()
	s.m.capacity.fill(ctx, out)
	if err := fillSpace(s.m.opts.Space, out); err != nil {
		return status(errnoOf(err))
	}
	s.m.quotas.fill(ctx, node{s.m, header.NodeId}.path(), out)
	return gofuse.OK
}

// fillSpace replaces the size of the cache as [Options.Space] says.
func fillSpace(space string, out *gofuse.StatfsOut) error {
	switch {
	case space == UnlimitedSpace:
		out.Blocks = unlimitedSize / statfsBlock
		out.Bfree, out.Bavail = out.Blocks, out.Blocks
	case path.IsAbs(space):
		var st syscall.Statfs_t
		if err := syscall.Statfs(space, &st); err != nil {
			return err
		}
		out.Frsize, out.Bsize = uint32(st.Frsize), uint32(st.Frsize)
		out.Blocks, out.Bfree, out.Bavail = st.Blocks, st.Bfree, st.Bavail
	}
	return nil
}

// Alive answers a statfs of its own, and returns when it has the answer: not while the mount is stuck. The kernel has no part in it. A
// process that is killed while it waits for its own mount keeps the connection open for ever, and everybody on the mount hangs.
func (m *Mounted) Alive() {
	m.nodes.get(rootIno)
	v := m.view()
	v.capacity.fill(v.serving, new(gofuse.StatfsOut))
}

// capacity answers statfs: with the cluster's room as of a second ago or, if no master answers in time, as it last was
// known. df of all mounts should not hang for one.
type capacity struct {
	tree Tree

	mu struct {
		sync.Mutex // held while the tree is asked: many ask as one
		last       cacheUsage
		until      time.Time
	}
}

func (c *capacity) fill(ctx context.Context, out *gofuse.StatfsOut) {
	r := c.usage(ctx)
	out.Bsize, out.Frsize = statfsBlock, statfsBlock
	out.NameLen = nameMax
	out.Blocks = uint64(r.total) / statfsBlock
	out.Bfree = uint64(r.total-r.used) / statfsBlock
	out.Bavail = out.Bfree
	// There is no limit to files. A free number of zero would make programs take the disk for full.
	out.Ffree = max(out.Bfree, 1<<20)
	out.Files = uint64(r.blocks) + out.Ffree
}

func (c *capacity) usage(ctx context.Context) cacheUsage {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Now().Before(c.mu.until) {
		return c.mu.last
	}
	ctx, cancel := context.WithTimeout(ctx, capacityWait)
	defer cancel()
	if workers, err := c.tree.Workers(ctx); err == nil {
		c.mu.last = cacheUsageOf(workers)
	}
	c.mu.until = time.Now().Add(capacityAge)
	return c.mu.last
}
