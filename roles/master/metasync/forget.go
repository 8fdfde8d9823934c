package metasync

import (
	"context"
	"hash/crc32"
	"log/slog"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/retry"
	"goosefs/metastore"
)

const (
	minIdle    = time.Minute     // before which no name is forgotten
	checkEvery = 5 * time.Second // between two looks at the number of names
	pageSize   = 1000
	// A round ends when it has kept so many names. Reading a directory counts as dirCost of them.
	keptPerRound = 200_000
	dirCost      = 10
)

// Sweeper bounds the namespace while its master leads. Names that only mirror a source are a cache of it: they are forgotten when they
// have not been used for long, or when there are too many, and are loaded again by their next user. The sweeper goes around the namespace
// like the hand of a clock, in the order in which the directories became known, and takes at most half of the time.
//
// Which names are forgotten? Idle ones that a new listing would restore. Calls hold the directories that they rely on
// ([Uses], metastore/forget.go).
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
	for rest := time.Duration(0); retry.Sleep(ctx, max(checkEvery, rest)); {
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
		retry.Sleep(ctx, time.Since(began))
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

// UseScope is what a hold on a directory protects.
type UseScope int

// The scopes. Each includes the directory itself and its entries.
const (
	UseEntries   UseScope = iota
	UseAncestors          // also the entries of the directories above it
	UseTree               // also all below it
)

// Uses records which directories callers rely on. Paths are clean. The zero value is ready.
//
// A caller records its use, waits for a command that is forgetting names there, and only then reads the namespace. The [Sweeper]
// announces its directory before it reads the uses. So either the names stay, or the caller finds them missing and loads them.
type Uses struct {
	last [1 << 16]atomic.Uint32 // seconds since 1970, by the hash of a path. A collision only keeps names longer
	busy atomic.Pointer[batch]

	mu    sync.Mutex
	holds map[hold]int
	calls map[callHold]bool
}

type batch struct {
	dir  string
	done chan struct{}
}

type hold struct {
	dir  string
	tree bool
}

type callHold struct {
	call  <-chan struct{}
	dir   string
	scope UseScope
}

func (u *Uses) slot(dir string) *atomic.Uint32 {
	return &u.last[crc32.ChecksumIEEE([]byte(dir))%uint32(len(u.last))]
}

// Note records that entries of a directory are being used.
func (u *Uses) Note(dir string) { u.slot(dir).Store(uint32(time.Now().Unix())) }

// Touch is Note for a caller that relies on what it finds next, for less than a minute.
func (u *Uses) Touch(ctx context.Context, dir string) {
	u.Note(dir)
	u.await(ctx, dir, UseEntries)
}

func (u *Uses) await(ctx context.Context, dir string, scope UseScope) {
	if b := u.busy.Load(); b != nil && (metastore.PathWithin(dir, b.dir) || scope == UseTree && metastore.PathWithin(b.dir, dir)) {
		select {
		case <-b.done:
		case <-ctx.Done():
		}
	}
}

// Hold protects names until release is called.
func (u *Uses) Hold(ctx context.Context, dir string, scope UseScope) (release func()) {
	u.count(dir, scope, 1)
	u.await(ctx, dir, scope)
	return func() {
		u.Note(dir)
		u.count(dir, scope, -1)
	}
}

// HoldUntil protects names until ctx ends, which is that of a call or a job.
func (u *Uses) HoldUntil(ctx context.Context, dir string, scope UseScope) {
	key, release := callHold{ctx.Done(), dir, scope}, u.Hold(ctx, dir, scope)
	u.mu.Lock()
	needless := key.call == nil || u.calls[key]
	if !needless {
		u.calls[key] = true
	}
	u.mu.Unlock()
	if needless {
		release()
		return
	}
	context.AfterFunc(ctx, func() {
		release()
		u.mu.Lock()
		defer u.mu.Unlock()
		delete(u.calls, key)
	})
}

func (u *Uses) count(dir string, scope UseScope, by int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.holds == nil {
		u.holds, u.calls = map[hold]int{}, map[callHold]bool{}
	}
	for h := (hold{dir, scope == UseTree}); ; h.dir = path.Dir(h.dir) {
		if u.holds[h] += by; u.holds[h] == 0 {
			delete(u.holds, h)
		}
		if scope != UseAncestors || h.dir == "/" {
			return
		}
	}
}

// begin announces that entries of a directory may be forgotten until end is called.
func (u *Uses) begin(dir string) (end func()) {
	b := &batch{dir, make(chan struct{})}
	u.busy.Store(b)
	return func() {
		u.busy.Store(nil)
		close(b.done)
	}
}

// idle reports whether a directory is not held, and has not been used for a time.
func (u *Uses) idle(dir string, d time.Duration) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.holds[hold{dir, false}] > 0 || time.Since(time.Unix(int64(u.slot(dir).Load()), 0)).Abs() < d {
		return false
	}
	for ; u.holds[hold{dir, true}] == 0; dir = path.Dir(dir) {
		if dir == "/" {
			return true
		}
	}
	return false
}
