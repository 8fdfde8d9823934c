package metasync

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"goosefs/internal/retry"
	"goosefs/metastore"
)

// FORMERLY Package forget bounds the namespace. Names that only mirror a source are a cache of it: they are forgotten when they have not been used
// for long, or when there are too many, and are loaded again by their next user.
//
// Which names are forgotten? Idle ones that a new listing would restore. Calls hold the directories that they rely on
// (roles/master/internal/forget, metastore/forget.go).

const (
	minIdle    = time.Minute     // before which no name is forgotten
	checkEvery = 5 * time.Second // between two looks at the number of names
	pageSize   = 1000
	// A round ends when it has kept so many names. Reading a directory counts as dirCost of them.
	keptPerRound = 200_000
	dirCost      = 10
)

// Sweeper forgets names while its master leads. It goes around the namespace like the hand of a clock, in the order in which
// the directories became known, and takes at most half of the time.
type Sweeper struct {
	Store *metastore.Store
	Uses  *Uses
	Log   *slog.Logger

	Max    int64         // names; negative: any number
	Unused time.Duration // negative: for ever
	Every  time.Duration // between two rounds while there are not too many names

	// Ready reports whether it is known what the workers hold.
	Ready func() bool
	// Dispensable returns those entries of a directory that no worker, mount or setting needs.
	Dispensable func(ctx context.Context, dir metastore.File, entries []metastore.Inode) []metastore.Inode
	Forget      func(ctx context.Context, dir int64, ids []int64) (forgotten int64, err error)

	hand metastore.Inode // the last one that was looked at
}

// Run sweeps until ctx ends.
func (s *Sweeper) Run(ctx context.Context) {
	var last time.Time
	for rest := time.Duration(0); retry.For(ctx, max(checkEvery, rest)); {
		if due := s.Unused > 0 && time.Since(last) >= s.Every; !due && !s.crowded() || !s.Ready() {
			continue
		}
		last = time.Now()
		forgotten, err := s.round(ctx)
		if err != nil && ctx.Err() == nil {
			s.Log.Warn("cannot forget unused names", "err", err)
		}
		if rest = 0; forgotten > 0 {
			s.Log.Info("forgot unused names", "names", forgotten)
		} else {
			rest = min(minIdle, 50*time.Since(last))
		}
	}
}

func (s *Sweeper) crowded() bool {
	stats := s.Store.Stats()
	return s.Max > 0 && stats.Files+stats.Dirs > s.Max
}

func (s *Sweeper) round(ctx context.Context) (total int64, err error) {
	for kept := int64(0); kept < keptPerRound && ctx.Err() == nil; {
		began, idle := time.Now(), max(minIdle, s.Unused)
		if s.crowded() {
			idle = minIdle
		} else if s.Unused < 0 {
			break
		}
		page, err := s.Store.Siblings(max(s.hand.ParentID, metastore.RootID), s.hand.Name, pageSize)
		if len(page) == 0 {
			s.hand = metastore.Inode{}
			return total, err
		}
		s.hand = page[len(page)-1]
		forgotten, err := s.sweep(ctx, page, idle)
		if err != nil {
			return total, err
		}
		total, kept = total+forgotten, kept+int64(len(page))-forgotten
		if forgotten == 0 {
			kept += dirCost
		}
		if idle != max(minIdle, s.Unused) && !s.crowded() {
			break // the hand stays at the oldest names
		}
		retry.For(ctx, time.Since(began))
	}
	return total, nil
}

// sweep forgets those of some siblings that have been idle for a time.
func (s *Sweeper) sweep(ctx context.Context, page []metastore.Inode, idle time.Duration) (forgotten int64, err error) {
	dir, gone := s.Store.File(page[0].ParentID)
	if gone != nil || !s.Uses.idle(dir.Path, idle) {
		return 0, nil
	}
	page = slices.DeleteFunc(page, func(n metastore.Inode) bool {
		return time.Since(time.UnixMilli(max(n.CreateTime, n.SyncTime))).Abs() < idle || !n.Mirrors(&dir.Inode)
	})
	if len(page) == 0 {
		return 0, nil
	}
	page = s.Dispensable(ctx, dir, page)
	defer s.Uses.begin(dir.Path)()
	var ids []int64
	for _, n := range page {
		if !n.Dir || s.Uses.idle(metastore.ChildPath(dir.Path, n.Name), idle) {
			ids = append(ids, n.ID)
		}
	}
	if now, _ := s.Store.File(dir.ID); len(ids) == 0 || now.Path != dir.Path || !s.Uses.idle(dir.Path, idle) {
		return 0, nil
	}
	return s.Forget(ctx, dir.ID, ids)
}
