package metasync

import (
	"context"
	"hash/crc32"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/metastore"
)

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
