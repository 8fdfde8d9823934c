package fuse

import (
	"context"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// A file may be replaced between the kernel's lookup of a name and its open. The mount then answers ESTALE, and the kernel tries again,
// but only once. So the file that this second lookup finds is held like an open one, and is opened whatever has become of its name.

const (
	retryWithin = time.Second
	lookupTries = 100 // for a file that is still there when it is held
)

// retries are the threads that have just been answered ESTALE.
type retries struct {
	count   atomic.Int64
	mu      sync.Mutex
	threads map[uint32]*retry
}

type retry struct {
	node node // that the thread may use without a name
	held bool
	end  *time.Timer
}

// set notes the node that a thread may use.
func (t *retries) set(thread uint32, n node, held bool) {
	r := &retry{node: n, held: held}
	t.mu.Lock()
	old := t.threads[thread]
	if t.threads == nil {
		t.threads = make(map[uint32]*retry)
	}
	t.threads[thread], r.end = r, time.AfterFunc(retryWithin, func() { t.end(thread, r) })
	t.count.Store(int64(len(t.threads)))
	t.mu.Unlock()
	old.release()
}

// forgetNode is for a thread that has looked up something else. Its retry ends when it would have.
func (t *retries) forgetNode(thread uint32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.threads[thread]; r != nil && !r.held {
		r.node = node{}
	}
}

// end ends the retry of a thread, if it is this one or that is nil.
func (t *retries) end(thread uint32, only *retry) {
	if t.count.Load() == 0 {
		return
	}
	t.mu.Lock()
	r := t.threads[thread]
	if only != nil && r != only {
		r = nil
	} else {
		delete(t.threads, thread)
	}
	t.count.Store(int64(len(t.threads)))
	t.mu.Unlock()
	r.release()
}

func (r *retry) release() {
	if r == nil {
		return
	}
	if r.end.Stop(); r.held {
		r.node.release()
	}
}

// of says whether a thread tries again, and gives the node that it may use.
func (t *retries) of(thread uint32) (node uint64, retries bool) {
	if t.count.Load() == 0 {
		return 0, false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.threads[thread]; r != nil {
		return r.node.id, true
	}
	return 0, false
}

// retried says whether a thread may use the node without a name.
func (n node) retried(thread uint32) bool {
	id, _ := n.m.retries.of(thread)
	return id == n.id
}

// refuse answers a request with an error. After ESTALE the thread may come with the same node again: it has no name to look up if it opens
// /proc/self/fd/N.
func (n node) refuse(op string, thread uint32, err error) syscall.Errno {
	errno := n.m.failed(op, n.path(), err)
	if errno == syscall.ESTALE && n.m.follows() {
		n.m.retries.set(thread, n, false)
	}
	return errno
}

// lookupAgain is lookup for a thread that tries again.
func (n node) lookupAgain(ctx context.Context, thread uint32, name string, out *gofuse.EntryOut) syscall.Errno {
	for try := 1; ; try++ {
		if errno := n.lookup(ctx, name, out); errno != 0 || out.Attr.Mode&syscall.S_IFMT != syscall.S_IFREG {
			n.m.retries.forgetNode(thread)
			return errno
		}
		file := node{n.m, out.NodeId}
		file.hold(ctx)
		if _, _, err := file.verified(ctx); err != syscall.ESTALE || try == lookupTries {
			n.m.retries.set(thread, file, true)
			return 0
		}
		file.release()
		if *out = (gofuse.EntryOut{}); n.m.nodes.forget(file.id, 1) { // the kernel does not hear of it
			n.m.forgotten(file.id)
		}
	}
}
