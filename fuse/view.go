package fuse

import (
	"context"
	"io/fs"
	"sync"
	"syscall"
	"time"

	"goosefs/fuse/names"
	"goosefs/internal/client"
	"goosefs/internal/wire/history"
)

// view is all that a mount knows of one history of its cluster: names, open files, drafts and locks. All of that is kept by
// numbers and revisions, which mean nothing in another history. So a view's calls reach only its own, and the mount replaces the whole view
// when that ends: see [views].
type view struct {
	*Mounted
	binding *history.Binding // nil: the tree knows no histories
	tree    Tree
	inodes  inodes
	kernel  *fileSystem // answers requests from this view

	invalidator  *invalidator
	capacity     capacity
	quotas       quotas
	firstReads   firstReads
	trust        trust
	names        *names.Table
	pushes       pushes
	listings     kernelListings
	handles      *handles
	openNodes    openNodes
	retries      retries
	movedDirs    movedDirs
	renames      renames
	session      Session
	readers      readers
	changes      *changes   // nil: the mount takes no writes
	locks        *fileLocks // nil: the kernel has them
	prefetcher   *prefetcher
	outage       *outageTree        // nil: the mount waits for a leader
	passthroughs passthroughCounter // nil if the tree counts none
	uses         useNoter           // the same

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
	tree := m.views.source
	if b, able := tree.(binder); able {
		v.binding = history.NewBinding(name)
		tree = b.bind(v.binding)
	}
	v.passthroughs, _ = tree.(passthroughCounter) // of the tree itself: wrappers have only its own methods
	v.uses, _ = tree.(useNoter)
	v.quotas.tree, _ = tree.(quotaTeller)
	v.prefetcher = newPrefetcher(tree, m.opts)
	if masters, able := tree.(locker); able && !m.opts.NoOpen && m.kept.noOpenAfter.Load() == 0 { // without OPEN there is no RELEASE either, which ends a lock
		v.locks = newFileLocks(v, masters)
	}
	if !m.opts.ReadOnly {
		v.changes = v.newChanges(tree.(writer))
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
	if v.changes != nil && v.changes.queue != nil {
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
	if m.binding == nil || m.binding.Name() != "" {
		return nil
	}
	name, err := m.views.source.(binder).History(ctx)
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
		select {
		case <-time.After(time.Second):
		case <-m.serving.Done():
		}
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
	if m.changes.queue != nil {
		m.changes.queue.Abandon()
	}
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
