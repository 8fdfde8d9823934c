package fuse

import (
	"context"
	"sync"
	"time"

	"goosefs/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// quotaTeller is the ability of a [Tree] to tell the quota that holds at a path.
type quotaTeller interface {
	Quota(ctx context.Context, path string) (client.Quota, error)
}

// quotas has df show the quota of a directory, where there is one, in place of the cluster's room.
type quotas struct {
	tree quotaTeller // nil: there are none

	mu struct {
		sync.Mutex // held while the tree is asked
		path       string
		last       client.Quota
		until      time.Time
	}
}

func (q *quotas) fill(ctx context.Context, path string, out *gofuse.StatfsOut) {
	if quota := q.at(ctx, path); quota.Bytes > 0 {
		out.Blocks = uint64(quota.Bytes) / statfsBlock
		out.Bfree = uint64(max(0, quota.Bytes-quota.Used)) / statfsBlock
		out.Bavail = out.Bfree
	}
}

// at is the quota at a path as of a second ago or, if no master answers in time, as it last was known.
func (q *quotas) at(ctx context.Context, path string) client.Quota {
	if q.tree == nil || path == "" {
		return client.Quota{}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.mu.path != path {
		q.mu.path, q.mu.last = path, client.Quota{}
	} else if time.Now().Before(q.mu.until) {
		return q.mu.last
	}
	if quota, err := q.tree.Quota(ctx, path); err == nil {
		q.mu.last = quota
	}
	q.mu.until = time.Now().Add(capacityAge)
	return q.mu.last
}
