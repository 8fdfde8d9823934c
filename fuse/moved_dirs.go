package fuse

import (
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
	nodes map[uint64]move
	swept time.Time
}

// move is when a directory lost a name, and which.
type move struct {
	at   time.Time
	from knownNode
}

// noteMove is called before a directory loses its name in the table of nodes.
func (n node) noteMove() {
	from, _ := n.m.nodes.get(n.id)
	n.m.movedDirs.add(n.id, from)
}

func (d *movedDirs) add(node uint64, from knownNode) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	if now.Sub(d.swept) > movedFor {
		maps.DeleteFunc(d.nodes, func(_ uint64, m move) bool { return now.Sub(m.at) > movedFor })
		d.swept = now
	}
	setKey(&d.nodes, node, move{now, from})
	d.last.Store(&now)
}

func (d *movedDirs) any() bool {
	last := d.last.Load()
	return last != nil && time.Since(*last) < movedFor
}

func (d *movedDirs) has(node uint64) bool {
	_, moved := d.origin(node)
	return moved
}

func (d *movedDirs) origin(node uint64) (from knownNode, moved bool) {
	if !d.any() {
		return from, false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	m, moved := d.nodes[node]
	return m.from, moved && time.Since(m.at) < movedFor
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
	if !n.m.movedDirs.any() || n.m.session.Leased() && !n.m.invalidator.expiries.doubted() {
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
