package fuse

import (
	"context"
	"fmt"
	"path"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/fuse/draft"
	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// quotaTeller is the ability of a [Tree] to tell the quota that holds at a path.
type quotaTeller interface {
	QuotaFor(ctx context.Context, path string, more int64) (client.Quota, error)
}

const (
	quotasMax   = 256               // paths whose quotas are remembered
	quotaPause  = 10 * capacityWait // after no master answered: writes are not to wait again and again
	largeHole   = 64 << 20          // bytes from which on a hole is compared with largestHole
	largestHole = 1 << 40           // bytes, unless the caches are larger
)

// quotas has df show the quota of a directory, where there is one, and refuses the write that exceeds it. The masters decide when the
// file is closed, but many programs do not look at what close says.
type quotas struct {
	tree  quotaTeller  // nil: there are none
	grown atomic.Int64 // bytes by which all files have grown

	paths lockedMap[string, knownQuota]
}

type knownQuota struct {
	client.Quota
	grown int64 // the part of quotas.grown that Used includes
	until time.Time
	stale bool // no master answered
}

func (q *quotas) fill(ctx context.Context, path string, out *gofuse.StatfsOut) {
	quota := q.paths.of(path)
	if time.Now().After(quota.until) {
		quota = q.ask(ctx, path, 0)
	}
	if quota.Bytes > 0 {
		out.Blocks = uint64(quota.Bytes) / statfsBlock
		out.Bfree = uint64(max(0, quota.Bytes-quota.Used)) / statfsBlock
		out.Bavail = out.Bfree
	}
}

// allow says whether a file in a directory may grow by more bytes. It then has so many unpublished ones. Only a fresh answer refuses.
func (q *quotas) allow(dir string, more, unpublished int64) bool {
	grown, quota := q.grown.Add(more), q.paths.of(dir)
	if time.Now().Before(quota.until) && (quota.stale || quota.Bytes == 0 || quota.Used+max(unpublished, grown-quota.grown) <= quota.Bytes) {
		return true
	}
	ctx, stop := context.WithTimeout(context.Background(), capacityWait)
	defer stop()
	quota = q.ask(ctx, dir, unpublished)
	return quota.stale || quota.Bytes == 0 || quota.Used+unpublished <= quota.Bytes
}

// ask gives the quota at a path or, if no master answers in time, what it last was.
func (q *quotas) ask(ctx context.Context, path string, unpublished int64) (quota knownQuota) {
	if q.tree == nil || path == "" {
		return quota
	}
	quota = q.paths.of(path)
	quota.grown = q.grown.Load() - unpublished
	if now, err := q.tree.QuotaFor(ctx, path, unpublished); err == nil {
		quota.Quota, quota.stale, quota.until = now, false, time.Now().Add(capacityAge)
	} else {
		quota.stale, quota.until = true, time.Now().Add(quotaPause)
	}
	q.paths.setBounded(path, quota, quotasMax)
	return quota
}

// mayGrow is why a file cannot reach up to an offset. Holes take no room in the cache, but a bucket has to get their zeros.
func (n node) mayGrow(f *draft.File, end int64) error {
	more, unpublished := end-f.Info().Length, end-f.Published().Length
	at := n.path()
	if more <= 0 || unpublished <= 0 || at == "" {
		return nil
	}
	if more >= largeHole {
		if total := n.m.capacity.usage(n.m.serving).total; total > 0 && end > max(total, largestHole) {
			return fmt.Errorf("a hole up to byte %d is too large: %w", end, syscall.EFBIG)
		}
	}
	if held, _ := n.m.changes.holds(path.Dir(at)); !held && !n.m.quotas.allow(path.Dir(at), more, unpublished) { // no tree with a quota is granted
		return syscall.EDQUOT
	}
	return nil
}

// resize makes a file so long, if it may be.
func (n node) resize(f *draft.File, length int64, set func(int64) error) syscall.Errno {
	err := n.mayGrow(f, length)
	if err == nil {
		err = set(length)
	}
	return n.outcome("truncate", err)
}
