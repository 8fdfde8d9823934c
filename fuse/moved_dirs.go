package fuse

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// While a slow call holds a directory, the kernel cannot be told that a directory in it has been moved or removed, and other hosts go on
// (see expiries.go). A path with the old name would then lead into it, and a program would overwrite files that it does not mean. So
// requests that reach such a directory are sent back, and the kernel looks their whole path up again.

// movedFor outlasts the time for which the kernel believes the name of a directory.
const movedFor = 2 * unconfirmed

// movedDirs are the directories that have just lost a name.
type movedDirs struct {
	last atomic.Pointer[time.Time] // nil: none ever has

	mu    sync.Mutex
	nodes map[uint64]time.Time
	swept time.Time
}

func (d *movedDirs) add(node uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	if d.nodes == nil {
		d.nodes = map[uint64]time.Time{}
	}
	if now.Sub(d.swept) > movedFor {
		maps.DeleteFunc(d.nodes, func(_ uint64, at time.Time) bool { return now.Sub(at) > movedFor })
		d.swept = now
	}
	d.nodes[node] = now
	d.last.Store(&now)
}

func (d *movedDirs) any() bool {
	last := d.last.Load()
	return last != nil && time.Since(*last) < movedFor
}

func (d *movedDirs) has(node uint64) bool {
	if !d.any() {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	at, moved := d.nodes[node]
	return moved && time.Since(at) < movedFor
}

// movedAbove lists those of the node and the directories above it that have just lost a name.
func (n node) movedAbove() (moved []node) {
	for id, depth := n.id, 0; id != 0 && depth < maxDepth && n.m.movedDirs.any(); id, depth = n.m.nodes.parent(id), depth+1 {
		if n.m.movedDirs.has(id) {
			moved = append(moved, node{n.m, id})
		}
	}
	return moved
}

// sendBack is ESTALE if a thread may have reached the node by an old name of a directory, and has not looked again yet.
func (n node) sendBack(thread uint32) syscall.Errno {
	if !n.m.movedDirs.any() || !n.m.follows() || n.m.session.Leased() && !n.m.invalidator.expiries.doubted() {
		return 0
	}
	for _, dir := range n.movedAbove() {
		if !dir.retried(thread) {
			n.m.retries.begin(thread, n)
			return syscall.ESTALE
		}
	}
	return 0
}

// pathWait bounds how long other hosts wait for [node.showPath]. A directory on the way may be held by a call that waits for them.
const pathWait = 4 * blockedAfter

// showPath has the kernel look up a directory that has just been moved. Until then getcwd gives its old path, which may lead to another one.
func (n node) showPath(ctx context.Context) {
	if !n.m.movedDirs.has(n.id) {
		return
	}
	if at := n.hostPath(); at != "" {
		runFor(ctx, pathWait, func() { n.m.notifier.lookUp(at) })
	}
}
