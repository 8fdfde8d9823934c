package fuse

import (
	"context"
	"io/fs"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/fuse/names"
	"goosefs/internal/client"
	"goosefs/internal/retry"
	"goosefs/internal/wire/history"
)

// view is all that a mount knows of one history of its cluster: names, open files, drafts and locks. All of that is kept by
// numbers and revisions, which mean nothing in another history. So a view's calls reach only its own, and the mount replaces the whole view
// when that ends: see [views].
type view struct {
	*Mounted
	binding *history.Binding
	tree    Tree
	inodes  inodes
	kernel  *fileSystem // answers requests from this view

	invalidator *invalidator
	capacity    capacity
	quotas      quotas
	firstReads  firstReads
	trust       trust
	names       *names.Table
	pushes      pushes
	listings    kernelListings
	handles     *handles
	openNodes   openNodes
	retries     retries
	movedDirs   movedDirs
	renames     renames
	session     Session
	readers     readers
	changes     *changes   // nil: the mount takes no writes
	locks       *fileLocks // nil: the kernel has them
	prefetcher  *prefetcher
	outage      *outageTree // nil: the mount waits for a leader

	serving context.Context // ends with the history, or when the kernel has let go of the mount
	cancel  context.CancelFunc
	running sync.WaitGroup // the goroutines of [view.start]
}

// newView prepares a view of the mount's present history. Its handles are those of a process with a number.
func (m *Mounted) newView(process uint32) *view {
	v := &view{Mounted: m, handles: &handles{process: uint64(process)}}
	v.serving, v.cancel = context.WithCancel(context.Background())
	v.kernel, v.invalidator, v.names = &fileSystem{v}, newInvalidator(v), names.New(m.opts.Memory/namesShare)
	number, name := m.kept.presentHistory()
	v.inodes.history = number
	v.binding = history.NewBinding(name)
	tree := m.views.source.Bind(v.binding)
	v.quotas.tree, v.prefetcher = tree, newPrefetcher(tree, m.opts)
	if !m.opts.NoOpen && m.kept.noOpenAfter.Load() == 0 { // without OPEN there is no RELEASE either, which ends a lock
		v.locks = newFileLocks(v, tree)
	}
	if !m.opts.ReadOnly {
		v.changes = v.newChanges(tree.Writer())
	}
	tree = v.newSession(tree)
	if v.changes != nil {
		tree = writableTree{tree, v.changes, m.opts.Root}
	}
	v.tree = sourceTree{tree, m.opts.ShowSource}
	if m.opts.ReadOnly && m.opts.WithoutLeader > 0 && !m.opts.ACL { // the kernel would ask for access control lists
		v.outage = newOutageTree(v)
		v.tree = v.outage
	}
	v.capacity.tree = v.tree
	if v.changes != nil {
		v.changes.queue.Recover()
	}
	return v
}

// findRoot finds the directory that is to be shown.
func (m *view) findRoot(ctx context.Context) error {
	asked := m.trust.now()
	info, err := m.tree.Stat(ctx, m.opts.Root, client.StatOptions{})
	if err != nil {
		return err
	}
	if !info.Dir {
		return &fs.PathError{Op: "mount", Path: m.opts.Root, Err: syscall.ENOTDIR}
	}
	m.root().learn(info, asked, time.Now())
	_ = m.learnHistory(ctx) // or [view.awaitEnd] does
	return nil
}

// learnHistory asks which history the view is of, unless an earlier process or view has said so.
func (m *view) learnHistory(ctx context.Context) error {
	if m.binding.Name() != "" {
		return nil
	}
	name, err := m.views.source.History(ctx)
	if err == nil {
		m.kept.nameHistory(name)
		m.binding.Learn(name)
	}
	return err
}

// start runs the goroutines of the view: the stream of invalidations, what acts on it, and the timers.
func (m *view) start() {
	m.reportParkedEarlier()
	m.running.Go(func() { m.invalidator.run(m.serving) })
	m.running.Go(func() { m.forgetNodes(m.serving) })
	m.running.Go(func() { m.watch(m.serving) })
	m.running.Go(m.awaitEnd)
	if m.locks != nil {
		m.running.Go(func() { m.locks.keep(m.serving) })
	}
	if m.handles.process > 1 {
		m.running.Go(func() { m.succeed(m.serving) })
	}
	if m.changes != nil {
		m.running.Go(func() { m.changes.files.Run(m.serving, m.unpublished) })
	}
}

// awaitEnd has the view replaced as soon as its history ends. The kernel may serve programs from its caches without a request.
func (m *view) awaitEnd() {
	for m.learnHistory(m.serving) != nil && m.serving.Err() == nil {
		retry.Sleep(m.serving, time.Second)
	}
	select {
	case <-m.binding.Done():
		m.replace(m)
	case <-m.serving.Done():
	}
}

// stop publishes what it can of the files that are still open, and ends the goroutines of the view.
func (m *view) stop() {
	m.readers.close()
	if !m.abandoned.Load() {
		m.publishOpen(m.unpublished)
		m.closeQueue()
	}
	m.cancel()
	m.prefetcher.end()
	m.running.Wait()
}

// close removes the view's drafts, when no request can use them any more.
func (m *view) close() {
	m.cancel()
	m.locks.close()
	if m.changes == nil {
		return
	}
	m.changes.queue.Abandon()
	if err := m.changes.files.End(); err != nil {
		m.log.Warn("cannot remove what is left of written files", "err", err)
	}
}

// watch hears what changes, until ctx ends.
func (m *view) watch(ctx context.Context) {
	if err := m.session.Run(ctx); err != nil && ctx.Err() == nil {
		m.log.Warn("cannot receive invalidations", "err", err)
		m.invalidator.Changed(nil, nil, true)
	}
}

// failed counts and logs a request that failed, and gives the answer to it.
func (m *Mounted) failed(op, path string, err error) syscall.Errno {
	errno := errnoOf(err)
	switch errno {
	case syscall.ENOENT, syscall.ESTALE, syscall.EINTR, syscall.EEXIST, syscall.ENOTEMPTY, syscall.ENOTDIR, syscall.EISDIR, syscall.EXDEV,
		syscall.ENAMETOOLONG: // programs expect them
		m.log.Debug("request failed", "op", op, "path", path, "errno", errno, "err", err)
	default:
		m.stats.failed.Add(1)
		m.log.Warn("request failed", "op", op, "path", path, "errno", errno, "err", err)
	}
	return errno
}

// outcome is [Mounted.failed] for an operation on n that may have succeeded.
func (n node) outcome(op string, err error) syscall.Errno {
	if err == nil {
		return 0
	}
	return n.m.failed(op, n.path(), err)
}

// views are the current [view] of a mount, and those of ended histories that still have open files.
//
// When a leader refuses a view's history, the mount goes on much as if another process had taken it over: a new view starts with empty
// caches, and has the kernel ask again for all names. Its nodes have other numbers (see [nodeID]), so the kernel's pages of the old ones are
// never used for them. The old view is retired. It serves reads of its open files while workers have their versions, and nothing else:
// see [router].
//
// No other lock of the mount is held while mu is taken.
type views struct {
	source  Tree // not bound to a history
	current atomic.Pointer[view]

	mu       sync.Mutex
	serving  bool             // from [Mounted.startViews] to [Mounted.stopViews]; only then are views replaced
	retired  map[uint32]*view // by the number of their history
	stopping sync.WaitGroup   // retired views whose goroutines are ending
}

// view returns the view of the history that the cluster is in, as far as the mount knows.
func (m *Mounted) view() *view {
	v := m.views.current.Load()
	if v.binding.Ended() {
		return m.replace(v)
	}
	return v
}

// replace replaces a view whose history has ended, unless that has been done, and returns the current view.
func (m *Mounted) replace(old *view) *view {
	m.views.mu.Lock()
	defer m.views.mu.Unlock()
	if current := m.views.current.Load(); current != old || !m.views.serving {
		return current
	}
	m.log.Warn("the masters have been formatted, restored, recovered or replaced: files that are open now must be opened again",
		"at", m.at.point, "was", old.binding.Name(), "is", old.binding.Successor())
	for _, id := range old.locks.close() {
		m.log.Error("a lock has ended with the history of its file", "path", node{old, id}.path())
	}
	m.kept.beginHistory(old.binding.Successor())
	next := m.newView(m.kept.servers.Add(1))
	next.resumeDrafts()
	m.views.current.Store(next)
	next.start()

	m.dropIdleLocked()
	m.views.retired[old.inodes.history] = old
	m.views.stopping.Go(func() {
		old.stop()
		old.names.Invalidate("/")
		m.dropIdle()
	})
	return next
}

// retiredView returns the retired view that a node is of, or nil.
func (m *Mounted) retiredView(node uint64) *view {
	m.views.mu.Lock()
	defer m.views.mu.Unlock()
	return m.views.retired[decodeNode(node).history]
}

// dropIdle closes the retired views that have no open file. Without OPEN requests the mount cannot tell, and keeps the last one.
func (m *Mounted) dropIdle() {
	m.views.mu.Lock()
	defer m.views.mu.Unlock()
	if !m.withoutOpen() {
		m.dropIdleLocked()
	}
}

func (m *Mounted) dropIdleLocked() {
	for number, v := range m.views.retired {
		if v.serving.Err() != nil && len(v.openNodes.all()) == 0 {
			delete(m.views.retired, number)
			v.close()
		}
	}
}

// startViews starts the first view, and returns it.
func (m *Mounted) startViews() *view {
	m.views.mu.Lock()
	defer m.views.mu.Unlock()
	m.views.serving, m.views.retired = true, make(map[uint32]*view)
	first := m.views.current.Load()
	first.start()
	return first
}

// stopViews stops all views, when the kernel has let go of the mount. Some files are still open if the connection was cut.
func (m *Mounted) stopViews() {
	m.views.mu.Lock()
	m.views.serving = false
	m.views.mu.Unlock()
	m.views.current.Load().stop()
	m.views.stopping.Wait()
}

// closeViews closes all views. None of them runs.
func (m *Mounted) closeViews() {
	m.views.mu.Lock()
	defer m.views.mu.Unlock()
	for _, v := range m.views.retired {
		v.close()
	}
	clear(m.views.retired)
	m.views.current.Load().close()
}

// lostAfter is how long the kernel may take to say that it has forgotten a node.
const lostAfter = time.Minute

// succeed is for a view that is not the first one of its mount. What the kernel was told may have changed while nobody served the
// mount. And for some nodes no FORGET will come: the process was killed that had read it, or that had not yet sent the answer in which
// the kernel would have learned of the node.
func (m *view) succeed(ctx context.Context) {
	began := time.Now()
	unknown := m.notifyAll(false)
	m.notifyAll(true)
	m.log.Info("took over the mount", "at", m.at.point, "process", m.handles.process, "took", time.Since(began))
	if !retry.Sleep(ctx, lostAfter) {
		return
	}
	for _, node := range unknown {
		if known, ok := m.nodes.get(node); ok && !m.notifier.attributes(node, known.kind) && m.nodes.lost(node) {
			m.forgotten(node)
		}
	}
}
