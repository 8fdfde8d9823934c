package core

import (
	"context"
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/docker/go-units"

	"goosefs/metastore"
	"goosefs/roles/master/internal/fserr"
	"goosefs/wire/clusterpb"
)

// A directory with a quota takes no file that would exceed it. The leader adds up what is there when a file is created or completed,
// but not more often than is worth it: so files that are written at the same moment may exceed the quota by a little.

// counted is how much was below a directory when it was added up, and what came since.
type counted struct {
	bytes int64
	at    time.Time
	took  time.Duration
}

type quotas struct {
	mu   sync.Mutex
	used map[int64]counted // by directory
}

const (
	countedFor  = time.Second // how long the sum is believed at least
	countedMore = 20          // and at most: so many times as long as adding up took
)

// CheckQuota refuses more bytes at a clean path if a quota forbids them.
func (co *Core) CheckQuota(ctx context.Context, at string, more int64) error {
	for _, set := range co.Settings.Current().Quotas(at) {
		used, there, err := co.UseQuota(ctx, set, more, true)
		if err != nil {
			return err
		}
		if there && used+more > set.GetQuota() {
			return &metastore.Error{
				Text: fmt.Sprintf("%s exceeds the quota of %s: %s of %s are used; remove files there, or raise it by goosefs fs setQuota",
					at, set.GetPath(), units.BytesSize(float64(used)), units.BytesSize(float64(set.GetQuota()))),
				Err: fserr.Path("write", at, syscall.EDQUOT),
			}
		}
	}
	return nil
}

// UseQuota is [quotas.add] for the directory that has a quota, if it is still there. Without take nothing is counted on top.
func (co *Core) UseQuota(ctx context.Context, set *clusterpb.PathSettings, more int64, take bool) (used int64, there bool, err error) {
	r, err := co.Store.Resolve(set.GetPath())
	if err != nil || r.Inode == nil || !r.Inode.Dir {
		return 0, false, nil
	}
	most := set.GetQuota()
	if !take {
		more, most = 0, most-more
	}
	used, err = co.quotas.add(r.Inode.ID, more, most, co.Now(), func() (sum int64, err error) {
		err = co.WalkFrom(ctx, r.Inode.ID, r.Path, func(_ string, n *metastore.Inode) { sum += n.Length })
		return sum, err
	})
	return used, true, err
}

// add tells what is used, and counts more on top if there is room for it.
func (q *quotas) add(dir, more, most int64, now time.Time, count func() (int64, error)) (used int64, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	u, known := q.used[dir]
	if !known || now.Sub(u.at) > max(countedFor, countedMore*u.took) || u.bytes+more > most {
		began := time.Now()
		if u.bytes, err = count(); err != nil {
			return 0, err
		}
		u.at, u.took = now, time.Since(began)
	}
	used = u.bytes
	if used+more <= most {
		u.bytes += more
	}
	if q.used == nil {
		q.used = make(map[int64]counted)
	}
	q.used[dir] = u
	return used, nil
}
