package fuse

import (
	"context"
	"errors"
	"maps"
	"path"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire/paths"
)

// The kernel asks about nodes, and most calls to the masters take paths. A node may be moved while such a call is on its way. So the call
// says which node it means, and is made again with the new path.

// moveTries bounds how often one request follows a node that others keep moving.
const moveTries = 100

// placed is the node's path, which is asked for if it is not known. ESTALE says that it has none in this mount.
func (n node) placed(ctx context.Context) (string, error) {
	for range moveTries { // a directory above it may be moved while the mount finds its way there
		if at := n.path(); at != "" {
			return at, nil
		}
		if err := n.relocate(ctx); err != nil {
			return "", err
		}
	}
	return "", syscall.ESTALE
}

// relocate asks where the node is.
func (n node) relocate(ctx context.Context) error {
	info, err := n.locate(ctx)
	if err == nil && !n.m.shows(info) {
		return syscall.ESTALE
	}
	return err
}

// shows says whether something has a name below the mount's root.
func (m *view) shows(info client.Info) bool {
	return !info.Gone && info.Path != m.opts.Root && paths.Within(info.Path, m.opts.Root)
}

// byPaths makes a call with the paths of some nodes, in their order. A bare ESTALE says that one of them has none any more.
func (m *view) byPaths(ctx context.Context, nodes []node, call func(ctx context.Context, paths []string) error) error {
	paths := make([]string, len(nodes))
	for range moveTries {
		expecting := ctx
		for i, n := range nodes {
			var err error
			if paths[i], err = n.placed(ctx); err != nil {
				return err
			}
			if n.numbered() {
				expecting = client.Expect(expecting, paths[i], n.number())
			}
		}
		if err := call(expecting, paths); !errors.Is(err, client.ErrMoved) {
			return err
		}
		for _, n := range nodes {
			if err := n.relocate(ctx); err != nil {
				return err
			}
		}
	}
	return syscall.EBUSY
}

// byPath makes a call with the node's path.
func (n node) byPath(ctx context.Context, call func(ctx context.Context, at string) error) error {
	return n.m.byPaths(ctx, []node{n}, func(ctx context.Context, paths []string) error { return call(ctx, paths[0]) })
}

// changeByPath is byPath for a change of the node itself. If it has just lost its last name and is open, nothing is left to be changed:
// the masters keep only its bytes.
func (n node) changeByPath(ctx context.Context, call func(ctx context.Context, at string) error) error {
	err := n.byPath(ctx, call)
	switch gone := err == syscall.ESTALE || errnoOf(err) == syscall.ENOENT; {
	case !gone:
		return err
	case n.isOpen():
		return nil
	}
	return syscall.ESTALE // the program may have reached it by a name that means another file by now
}

// While a slow call holds a directory, the kernel cannot be told that a directory in it has been moved or removed, and other hosts go on
// (see [expiries]). A path with the old name would then lead into it, and a program would overwrite files that it does not mean. So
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

// The kernel has one entry for a directory, and moves it when a lookup finds the directory by another name. It does not wait for the locks
// that this takes: while this host renames anything between two directories, such a lookup fails with ESTALE. So the mount does it first.

// These bound how long other hosts wait for [node.showPath]. The call that is in its way may wait for them.
const (
	pathWait    = 8 * blockedAfter // behind one change of this host
	pathWaitMax = settleWait / 2   // behind many renames, or on a busy host
)

// showPath has the kernel look up a directory that has just been moved. Until then getcwd gives its old path, which may lead to another one.
func (n node) showPath(ctx context.Context) {
	from, moved := n.m.movedDirs.origin(n.id)
	if !moved || n.m.renames.nodes.of(n.id) { // the kernel moves that one when it has the answer
		return
	}
	began := time.Now()
	over := func(wait time.Duration) bool { return time.Since(began) > wait || ctx.Err() != nil }
	heldUp := func() bool {
		return n.m.changes != nil && n.m.changes.underWay.Load() > 0 && !n.m.renames.endedWithin(pathWait)
	}
	runUntil(func() bool { return over(pathWaitMax) || over(pathWait) && heldUp() }, func() {
		for first := true; n.lookUp("") == syscall.ESTALE && !over(repeatAfter); first = false {
			if first {
				n.m.dir(from.dir).recheck(from.name)
			}
			time.Sleep(askPause)
		}
		if to, _ := n.m.nodes.get(n.id); to.dir != 0 { // the kernel may have found the directory that had the name before
			n.m.dir(to.dir).recheck(to.name)
		}
	})
}

// recheck has the kernel find out what has a name in directory n. If that is gone and no program uses its entry, none is left to be moved.
func (n dirNode) recheck(name string) {
	n.m.expire(n.id, name)
	_ = n.lookUp(name)
}

// lookUp has the kernel walk to a name in directory n, or to n if the name is empty.
func (n node) lookUp(name string) error {
	at := n.hostPath()
	if at == "" {
		return syscall.ENOENT
	}
	return n.m.notifier.lookUp(path.Join(at, name))
}

// renames are those that programs of this host make.
type renames struct {
	nodes lockedMap[uint64, bool]   // that are being renamed
	ended atomic.Pointer[time.Time] // the last one; nil: none has
}

func (r *renames) begin(node uint64) (end func()) {
	r.nodes.set(node, true)
	return func() {
		r.nodes.drop(node)
		r.ended.Store(new(time.Now()))
	}
}

func (r *renames) endedWithin(d time.Duration) bool {
	last := r.ended.Load()
	return last != nil && time.Since(*last) < d
}
