package fuse

import (
	"context"
	"path"
	"sync/atomic"
	"syscall"
	"time"
)

// The kernel has one entry for a directory, and moves it when a lookup finds the directory by another name. It does not wait for the locks
// that this takes: while this host renames anything between two directories, such a lookup fails with ESTALE. So the mount does it first.

// These bound how long other hosts wait for [node.showPath]. The call that is in its way may wait for them.
const (
	pathWait    = 8 * blockedAfter // behind one call
	pathWaitMax = settleWait / 2   // behind many renames
)

// showPath has the kernel look up a directory that has just been moved. Until then getcwd gives its old path, which may lead to another one.
func (n node) showPath(ctx context.Context) {
	from, moved := n.m.movedDirs.origin(n.id)
	if !moved || n.m.renames.nodes.of(n.id) { // the kernel moves that one when it has the answer
		return
	}
	began := time.Now()
	over := func(wait time.Duration) bool { return time.Since(began) > wait || ctx.Err() != nil }
	runUntil(func() bool { return over(pathWaitMax) || over(pathWait) && !n.m.renames.endedWithin(pathWait) }, func() {
		for first := true; n.lookUp("") == syscall.ESTALE && !over(repeatAfter); first = false {
			if first {
				node{n.m, from.dir}.recheck(from.name)
			}
			time.Sleep(askPause)
		}
		if to, _ := n.m.nodes.get(n.id); to.dir != 0 { // the kernel may have found the directory that had the name before
			node{n.m, to.dir}.recheck(to.name)
		}
	})
}

// recheck has the kernel find out what has a name in directory n. If that is gone and no program uses its entry, none is left to be moved.
func (n node) recheck(name string) {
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
