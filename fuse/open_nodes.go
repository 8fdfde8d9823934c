package fuse

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"goosefs/internal/client"
)

// openNode is all that the mount knows of a file because programs have it open.
//
// Locks are taken in this order: following, shortening, that of a handle, that of the file's draft, and last those of the tables (nodeTable,
// answers and the like). Three tables are held while other locks are taken: openFiles comes before mode and the set of drafts, and the
// table of file locks and openNodes come before the session and nodeTable. The session comes before nodeTable too.
type openNode struct {
	number  int64                       // by which the masters hear that it is open
	mode    openMode                    // how it is read
	version atomic.Pointer[client.Info] // that is read, unless it has a draft; nil: not known yet. Its revision never falls

	// following is held while the kernel drops the file's pages. That waits for requests that hold pages, so those never take it.
	following sync.Mutex
	misplaced atomic.Bool // the kernel has put appended bytes into other pages than they are in

	changed   lastChange   // see under_lock.go
	changing  atomic.Int32 // requests under way, see lost_locks.go
	stretches stretches    // see stretch.go

	read    atomic.Bool // the kernel has asked for bytes
	refills refills
	reached atomic.Int64 // the last length that the kernel was made to take, see [node.lengthen]
	dropDue atomic.Bool  // see [node.dropPagesLater]

	// shortening is held while the kernel is brought to take a smaller length, see lengths.go. Requests that hold pages may take it.
	shortening sync.Mutex
	asked      atomic.Pointer[chan struct{}] // closed when the stats for that have returned; nil: there were none
	cleared    atomic.Int64                  // the least length that those stats were given
	overlong   atomic.Int64                  // meanwhile the length that it has, or -1 if that is not known yet; else 0

	// The lock of openNodes guards these.
	opens      int
	renumbered int64 // by which it is held too, see [node.holdAs]; 0: none
	inherited  bool  // one of the opens stands for all by earlier processes of the mount
}

// use has a version of an open node read from now on, unless a later one is. Another of the same revision has the same bytes, and counts
// only with again. Nobody changes info afterwards.
func (n node) use(o *openNode, info *client.Info, again bool) {
	for {
		old := o.version.Load()
		if old != nil && (info.Revision < old.Revision || info.Revision == old.Revision && !again) {
			return
		}
		if old != nil && info.Length < old.Length {
			n.m.pushes.noteCut(n.id)
		}
		if o.version.CompareAndSwap(old, info) {
			return
		}
	}
}

// openNodes are the files that are open, by node.
type openNodes struct {
	mu    sync.Mutex
	nodes map[uint64]*openNode
}

// find gives the record of a node, or nil if it is not open.
func (t *openNodes) find(node uint64) *openNode {
	o, _ := t.count(node)
	return o
}

// count is find that also says how often the node is open.
func (t *openNodes) count(node uint64) (o *openNode, opens int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if o = t.nodes[node]; o != nil {
		opens = o.opens
	}
	return o, opens
}

func (t *openNodes) all() []uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.nodes))
}

// hold counts an open of a node. From its return on the cluster keeps the file's bytes, if the file is
// still there then. release ends it.
func (n node) hold(ctx context.Context) *openNode {
	t, number := &n.m.openNodes, n.number()
	t.mu.Lock()
	o := t.nodes[n.id]
	if o == nil {
		o = &openNode{number: number}
		setKey(&t.nodes, n.id, o)
	}
	o.opens++
	t.mu.Unlock()
	n.m.session.Open(ctx, o.number, n.directories)
	return o
}

// holdAs has the cluster keep the bytes of an open node that was held by another number.
func (n node) holdAs(ctx context.Context, number int64) {
	t := &n.m.openNodes
	t.mu.Lock()
	o := t.nodes[n.id]
	held := o == nil || o.number == number || o.renumbered == number
	if t.mu.Unlock(); held {
		return
	}
	n.m.session.Open(ctx, number, nil)
	n.m.registerWriter(number)
	t.mu.Lock()
	if t.nodes[n.id] == o {
		number, o.renumbered = o.renumbered, number
	}
	if t.mu.Unlock(); number != 0 {
		n.m.session.Close(number)
	}
}

// pin keeps a node that is open so until unpin is called. A request needs that if a retry holds the node: the retry may end at any moment.
func (n node) pin() (unpin func()) {
	t := &n.m.openNodes
	t.mu.Lock()
	defer t.mu.Unlock()
	o := t.nodes[n.id]
	if o == nil {
		return func() {}
	}
	o.opens++
	n.m.session.Reopen(o.number)
	return n.release
}

func (n node) release() {
	t := &n.m.openNodes
	t.mu.Lock()
	o := t.nodes[n.id]
	o.opens--
	last := o.opens == 0
	if last {
		delete(t.nodes, n.id)
	}
	t.mu.Unlock()
	n.m.session.Close(o.number)
	if last && o.renumbered != 0 {
		n.m.session.Close(o.renumbered)
	}
	if last && o.misplaced.Load() {
		n.m.pushes.notePages(n.id, -1)
	}
}

// directories are the numbers of those above a node.
func (n node) directories() (numbers []int64) {
	for dir := n.m.nodes.parent(n.id); dir != 0 && len(numbers) < maxDepth; dir = n.m.nodes.parent(dir) {
		numbers = append(numbers, int64(n.m.inodes.number(dir)))
	}
	return numbers
}

// inherit holds the files that earlier processes of the mount have opened.
func (m *view) inherit(ctx context.Context) {
	nodes := slices.DeleteFunc(m.open.nodes(), m.inodes.inherited)
	for _, n := range m.openDrafts() {
		nodes = append(nodes, n.id)
	}
	slices.Sort(nodes)
	for _, id := range slices.Compact(nodes) {
		n := node{m, id}
		o := n.hold(ctx)
		o.inherited = true // no request is served yet
		if n.draft() != nil {
			m.registerWriter(o.number)
		}
	}
}

// releaseInherited ends the open that stands for those of earlier processes, if none of them is left or the kernel has forgotten the node.
func (n node) releaseInherited(forgotten bool) {
	if f := n.draft(); !forgotten && (n.m.open.has(n.id) || f != nil && f.IsOpen()) {
		return
	}
	t := &n.m.openNodes
	t.mu.Lock()
	o := t.nodes[n.id]
	was := o != nil && o.inherited
	if was {
		o.inherited = false
	}
	if t.mu.Unlock(); was {
		n.release()
	}
}

// isOpen says whether somebody has the file open, as far as it can be known.
func (n node) isOpen() bool { return n.m.openNodes.find(n.id) != nil || n.m.readers.holds(n.id) }
