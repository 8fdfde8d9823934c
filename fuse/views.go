package fuse

import (
	"sync"
	"sync/atomic"
)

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
