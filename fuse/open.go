package fuse

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// handle is a file that is open for reading.
type handle struct {
	n      node
	inode  *openNode
	direct *descriptor // of the inode; nil: it has none
	local  bool        // a worker on this host held all of the file when it was opened
	opened *client.Info

	reader atomic.Pointer[nodeReader] // nil until bytes are needed, which is never while the kernel has the pages
}

// use returns the inode's reader of a version, which the caller releases. The handle keeps it open, too.
func (h *handle) use(version *client.Info) *nodeReader {
	k := h.n.reader(version, h)
	if h.reader.Load() != k {
		h.keep(h.n.reader(version, h))
	}
	return k
}

// keep replaces the reader that the handle keeps open.
func (h *handle) keep(k *nodeReader) {
	if old := h.reader.Swap(k); old != nil {
		h.n.m.readers.release(old, true)
	}
}

// openVersion opens a file to read it for the kernel, which does not keep the pages of nodes that it is asked to forget.
func (m *view) openVersion(info client.Info) File {
	file := m.tree.OpenInfo(info)
	if !m.opts.DirectIO && (info.Length > smallFile || !m.crowded.Load()) {
		file.ReadOnce()
	}
	return file
}

// Open opens the file that a node stands for. If the name means another one by now, or the inode is stale, it says
// ESTALE, and the kernel looks the name up and opens that.
func (s *fileSystem) Open(cancel <-chan struct{}, in *gofuse.OpenIn, out *gofuse.OpenOut) gofuse.Status {
	n := node{s.m, in.NodeId}
	if s.m.withoutOpen() {
		return gofuse.ENOSYS // the kernel does not ask again, on this mount
	}
	const writing = syscall.O_TRUNC | syscall.O_APPEND | syscall.O_CREAT
	if in.Flags&syscall.O_ACCMODE != syscall.O_RDONLY || in.Flags&writing != 0 {
		ctx, stop := s.m.change(cancel, &in.InHeader)
		defer stop()
		return status(s.openForWriting(ctx, in, out))
	}
	ctx, stop := s.m.request(cancel, &in.InHeader)
	defer stop()
	h, err := n.open(ctx, in)
	if err != nil {
		return status(n.refuse("open", in.Pid, err))
	}
	s.m.retries.end(in.Pid)
	out.OpenFlags = gofuse.FOPEN_KEEP_CACHE
	if s.m.opts.DirectIO {
		out.OpenFlags = gofuse.FOPEN_DIRECT_IO
	}
	if out.BackingID = s.m.pass(h, in.Unique); out.BackingID != 0 {
		out.OpenFlags = gofuse.FOPEN_PASSTHROUGH
	}
	// Only FLUSH says that a close has ended its process's locks by fcntl. Those of a file that nobody can write are shared, and hold up nobody.
	if s.m.locks == nil || h.opened.ReadOnly {
		out.OpenFlags |= gofuse.FOPEN_NOFLUSH
	}
	out.Fh = s.m.handles.addFile(h, out.BackingID != 0)
	return gofuse.OK
}

// needsLookup says whether an open has to look up its path again: the kernel may believe a name whose change has returned on another
// host. The kernel tries only twice, and of anyThread the mount cannot be sure which try it is.
func (n node) needsLookup(thread uint32) bool {
	return n.m.invalidator.expiries.doubted() && thread != anyThread && !n.retried(thread)
}

// enter holds a file for an open, and says what it is. Unless it fails, the caller releases the node.
func (n node) enter(ctx context.Context, in *gofuse.OpenIn) (o *openNode, info *client.Info, err error) {
	o = n.hold(ctx)
	if info, err = n.verified(ctx); err == syscall.ESTALE && n.retried(in.Pid) {
		info, err = n.locateKept(ctx)
	}
	if err == nil && in.Flags&syscall.O_TRUNC == 0 { // with which the kernel drops all pages by itself
		if f := n.draft(); f != nil {
			err = f.CatchUp(ctx)
			info = new(f.Stat(*info))
		}
		n.showOpen(o, info)
	}
	if err == nil && n.givenUp() {
		err = syscall.ESTALE
	}
	if err != nil {
		n.release()
		return nil, nil, err
	}
	return o, info, nil
}

// locateKept is [node.locate] for a file that is held. If it has no name, it may have been kept for another host alone.
func (n node) locateKept(ctx context.Context) (*client.Info, error) {
	info, err := n.locate(ctx)
	if err == nil && info.Gone {
		n.m.session.Sync(ctx)
		info, err = n.locate(ctx)
	}
	return &info, err
}

func (n node) open(ctx context.Context, in *gofuse.OpenIn) (*handle, error) {
	needsLookup := n.needsLookup(in.Pid)
	o, _, err := n.enter(ctx, in)
	if err != nil {
		return nil, err
	}
	n.m.stats.opens.Add(1)
	n.m.stats.openNow.Add(1)
	h := &handle{n: n, inode: o, opened: o.version.Load()}
	if h.begin(ctx, in) != nil {
		h.end()
		return nil, syscall.ESTALE
	}
	if n.m.nodes.use(n.id); !h.local && !firstBlockCached(*h.opened) && !h.opened.Patched && n.draft() == nil {
		err = h.firstRead(ctx)
	}
	if err == nil && needsLookup { // only now: a change in the source must not be found by the last try
		err = syscall.ESTALE
	}
	if err != nil {
		h.inode.mode.close()
		h.end()
		return nil, err
	}
	return h, nil
}

// givenUp says whether the file has to be opened by another inode. One that the kernel reads directly is given up when the file is written.
func (n node) givenUp() bool {
	if n.draft() != nil && n.m.open.passed(n.id) {
		n.m.inodes.giveUp(n.id)
	}
	return !n.m.inodes.current(n.id)
}

// end is for a handle that is closed.
func (h *handle) end() {
	h.keep(nil)
	h.n.release()
	h.n.m.stats.openNow.Add(-1)
}

// Release closes a file. The kernel asks for it when no read runs any more.
func (s *fileSystem) Release(_ <-chan struct{}, in *gofuse.ReleaseIn) {
	defer s.m.locks.closed(in.NodeId, in.Fh, in.LockOwner, false) // when others can see what was written
	if s.m.handles.process > 1 {
		defer node{s.m, in.NodeId}.releaseInherited(false)
	}
	if in.Fh&handleWritten != 0 {
		s.closeWriter(in)
		return
	}
	h, passed := s.m.handles.files.drop(in.Fh), in.Fh&handlePassed != 0
	if h != nil {
		if h.direct != nil && passed {
			h.countPassthrough()
		}
		h.noteUse()
	}
	if unused := s.m.open.released(in.NodeId, in.Unique, passed); unused != 0 {
		s.m.notifier.UnregisterBackingFd(unused)
	}
	if h != nil {
		h.inode.mode.close()
		h.end() // now the next open is the first
	}
}

// openNode is all that the mount knows of a file because programs have it open. It owns the version that is read, and keeps the kernel's
// length (lengths.go) and pages (pages.go) in step with that. Methods that check for nil may be called on the result of [node.opened].
//
// Locks are taken in this order: following, shortening, that of a handle, that of the file's draft, and last those of the tables (nodeTable,
// answers and the like). Three tables are held while other locks are taken: openFiles comes before mode and the set of drafts, and the
// table of file locks and openNodes come before the session and nodeTable. The session comes before nodeTable too.
type openNode struct {
	n       node                        // zero in [readers].any, which stands for many
	number  int64                       // by which the masters hear that it is open
	mode    openMode                    // how it is read
	version atomic.Pointer[client.Info] // that is read, unless it has a draft; nil: not known yet. Its revision never falls

	// following is held while the kernel drops the file's pages. That waits for requests that hold pages, so those never take it.
	following sync.Mutex
	misplaced atomic.Bool // the kernel has put appended bytes into other pages than they are in

	changed   lastChange   // see under_lock.go
	changing  atomic.Int32 // requests under way, see under_lock.go
	stretches stretches    // see lengths.go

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
	streamed   bool  // its only open is a stream, so the kernel has no page of it
	inherited  bool  // one of the opens stands for all by earlier processes of the mount
}

// opened returns the record of the node, or nil if it is not open.
func (n node) opened() *openNode { return n.m.openNodes.find(n.id) }

// use has a version of an open node read from now on, unless a later one is. Another of the same revision has the same bytes, and counts
// only with again. Nobody changes info afterwards.
func (o *openNode) use(info *client.Info, again bool) {
	for {
		old := o.version.Load()
		if old != nil && (info.Revision < old.Revision || info.Revision == old.Revision && !again) {
			return
		}
		if old != nil && info.Length < old.Length {
			o.n.m.pushes.noteCut(o.n.id)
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

// noteStream is called when an empty file is opened only to be written, without the kernel's pages.
func (t *openNodes) noteStream(node uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if o := t.nodes[node]; o != nil {
		o.streamed = o.opens == 1
	}
}

// streamed reports whether nothing but such a stream has opened a file since it was empty.
func (t *openNodes) streamed(node uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	o := t.nodes[node]
	return o != nil && o.streamed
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
		o = &openNode{n: n, number: number}
		setKey(&t.nodes, n.id, o)
	}
	o.opens, o.streamed = o.opens+1, false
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
func (n node) isOpen() bool { return n.opened() != nil || n.m.readers.holds(n.id) }
