package fuse

import (
	"context"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// A name may be replaced or removed between the kernel's lookup and its request about the node. The mount then answers ESTALE, and the
// kernel looks the whole path up again, but only once. So what that second try finds is used whatever becomes of its name: a file is held
// like an open one, and a directory or a link is what it was last.
//
// The mount does not hear when a call ends, so a retry may outlast it. Meanwhile the kernel is told to believe no name of the retry's
// nodes: a later call that reaches one of them has just looked it up.

const (
	// anyThread stands for all threads outside the mount's PID namespace, such as those of other pods. They cannot be told apart.
	anyThread = 0

	retryWithin    = 10 * time.Second // which outlasts an election, or a process that is held up
	anyRetryWithin = 2 * time.Second  // shorter, as the lookups of many programs pay for it
	lookupTries    = 100              // for a file that is still there when it is held
)

// retries are the calls that have just been answered ESTALE. A thread has one at most, and anyThread has many.
type retries struct {
	count atomic.Int64 // of latest
	used  atomic.Int64 // nodes in users

	mu     sync.Mutex
	latest map[uint32]*secondTry     // by thread. It ends after all others of anyThread, but for those of moved directories
	users  map[uint64]map[uint32]int // by node and thread: how many retries have the node
}

// secondTry is guarded by the lock of the retries.
type secondTry struct {
	thread uint32
	nodes  map[node]bool // true: it is held
	file   node          // that was found last
	end    *time.Timer
}

// begin notes that a thread is answered ESTALE about a node. It may come with the same node again: it has no name to look up for its
// working directory, or if it opens /proc/self/fd/N.
func (t *retries) begin(thread uint32, n node) {
	t.end(thread)
	moved := n.movedAbove() // they must not send the second try back, which may begin in one of them
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.beginLocked(thread)
	for _, one := range append(moved, n) {
		t.addLocked(r, one)
	}
	if thread == anyThread && len(moved) > 0 {
		// The second try of a change queues for its directory's lock, behind calls that may be slow. Only these names pay for the longer time.
		long := &secondTry{thread: thread, nodes: map[node]bool{}}
		long.end = time.AfterFunc(retryWithin, func() { t.drop(long) })
		for _, dir := range moved {
			t.addLocked(long, dir)
		}
	}
}

func (t *retries) beginLocked(thread uint32) *secondTry {
	if t.latest == nil {
		t.latest, t.users = map[uint32]*secondTry{}, map[uint64]map[uint32]int{}
	}
	r, within := &secondTry{thread: thread, nodes: map[node]bool{}}, retryWithin
	if thread == anyThread {
		within = anyRetryWithin
	}
	t.latest[thread], r.end = r, time.AfterFunc(within, func() { t.drop(r) })
	t.count.Store(int64(len(t.latest)))
	return r
}

func (t *retries) addLocked(r *secondTry, n node) {
	if _, has := r.nodes[n]; has {
		return
	}
	if t.users[n.id] == nil {
		t.users[n.id] = map[uint32]int{}
		t.used.Add(1)
	}
	t.users[n.id][r.thread]++
	r.nodes[n] = false
}

// removeLocked says whether the caller has to release the node.
func (t *retries) removeLocked(r *secondTry, n node) (held bool) {
	held, users := r.nodes[n], t.users[n.id]
	if users[r.thread]--; users[r.thread] == 0 {
		delete(users, r.thread)
	}
	if len(users) == 0 {
		delete(t.users, n.id)
		t.used.Add(-1)
	}
	delete(r.nodes, n)
	return held
}

// found notes what a lookup of a thread has found. If that is held, the retry takes the hold over. A known thread needs only its last file.
// For anyThread a hold lasts anyRetryWithin from the lookup, however long the call has taken so far.
func (t *retries) found(thread uint32, n node, held bool) {
	var spare node
	t.mu.Lock()
	r := t.latest[thread]
	if r == nil { // the lookup has taken long
		r = t.beginLocked(thread)
	}
	t.addLocked(r, n)
	switch {
	case !held:
	case thread == anyThread: // the retry may be that of another program, and about to end
		time.AfterFunc(anyRetryWithin, n.release)
	case r.nodes[n]:
		spare = n
	default:
		if r.nodes[r.file] {
			t.removeLocked(r, r.file)
			spare = r.file
		}
		r.nodes[n], r.file = true, n
	}
	t.mu.Unlock()
	if spare != (node{}) {
		spare.release()
	}
}

// end is for a thread whose call is over.
func (t *retries) end(thread uint32) {
	if r := t.of(thread); r != nil && thread != anyThread {
		t.drop(r)
	}
}

func (t *retries) drop(r *secondTry) {
	var held []node
	t.mu.Lock()
	r.end.Stop()
	for n := range r.nodes {
		if t.removeLocked(r, n) {
			held = append(held, n)
		}
	}
	if t.latest[r.thread] == r {
		delete(t.latest, r.thread)
		t.count.Store(int64(len(t.latest)))
	}
	t.mu.Unlock()
	for _, n := range held {
		n.release()
	}
}

// of gives the retry of a thread; nil: it is at its first try.
func (t *retries) of(thread uint32) *secondTry {
	if t.count.Load() == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.latest[thread]
}

// have says whether a node is in a retry of some thread, and of this one.
func (t *retries) have(node uint64, thread uint32) (some, this bool) {
	if t.used.Load() == 0 {
		return false, false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.users[node]) > 0, t.users[node][thread] > 0
}

// retried says whether a thread may use the node without a name.
func (n node) retried(thread uint32) bool {
	_, this := n.m.retries.have(n.id, thread)
	return this
}

// inRetry says whether any thread may.
func (n node) inRetry() bool {
	some, _ := n.m.retries.have(n.id, anyThread)
	return some
}

// refuse answers a request of a thread with an error. A bare ESTALE is the mount's own finding that the node is gone.
func (n node) refuse(op string, thread uint32, err error) syscall.Errno {
	return n.again(thread, n.m.failed(op, n.path(), err), err == syscall.ESTALE)
}

// again sees each ESTALE that the kernel is answered, so that the second try is known as one.
func (n node) again(thread uint32, errno syscall.Errno, gone bool) syscall.Errno {
	switch {
	case errno != syscall.ESTALE:
	case gone && n.kind() == syscall.S_IFDIR && n.retried(thread):
		return syscall.ENOENT // it is not held, and was empty in the end
	default:
		n.m.retries.begin(thread, n)
	}
	return errno
}

// lookupAgain is lookup for a thread that tries again.
func (n dirNode) lookupAgain(ctx context.Context, thread uint32, name string, out *gofuse.EntryOut) syscall.Errno {
	for try := 1; ; try++ {
		if errno := n.lookup(ctx, name, out); errno != 0 {
			return errno
		}
		found, isFile := node{n.m, out.NodeId}, out.Attr.Mode&syscall.S_IFMT == syscall.S_IFREG
		if isFile {
			found.hold(ctx)
			if _, err := found.verified(ctx); err == syscall.ESTALE && try < lookupTries {
				found.release()
				n.m.untell(out)
				continue
			}
		}
		n.m.retries.found(thread, found, isFile)
		out.SetEntryTimeout(0)
		return 0
	}
}

// untell takes back an entry that the kernel does not get.
func (m *view) untell(out *gofuse.EntryOut) {
	m.kernel.Forget(out.NodeId, 1)
	*out = gofuse.EntryOut{}
}
