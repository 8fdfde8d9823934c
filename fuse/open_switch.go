package fuse

import (
	"sync"
	"sync/atomic"

	"goosefs/client"
)

// openSwitch decides when a mount with Options.NoOpenAfter goes on without OPEN requests, see no_open.go. The kernel cannot be switched
// back, and passthrough needs those requests. So the mount waits until they have become its whole cost: so many small files in a row were
// opened and read from the kernel's pages alone, and no large one was opened meanwhile.
//
// The kernel sends no RELEASE afterwards, not even for files that are open by then. None of those may be passed through: it would refuse to
// open them again. The others stay open for the mount until the kernel forgets their inodes. Locks could not end either, so such a mount
// leaves them to the kernel from the start.
type openSwitch struct {
	after int         // 0: never
	off   atomic.Bool // the kernel has been told, or is about to be

	mu    sync.Mutex
	warm  int // opens in a row
	large int // files that are open or being opened, and may be passed through
}

// prepareOpenSwitch sets the switch as the first process of the mount has: whether the kernel keeps locks is fixed when it begins.
func (m *Mounted) prepareOpenSwitch(process uint32) {
	if process == 1 && m.opts.ReadOnly && !m.opts.DirectIO {
		m.kept.noOpenAfter.Store(int32(min(m.opts.NoOpenAfter, 1<<30)))
	}
	m.opens.after = int(m.kept.noOpenAfter.Load())
	m.opens.off.Store(m.opts.NoOpen || m.kept.noOpen.Load())
}

// withoutOpen reports whether files are read without being opened.
func (m *Mounted) withoutOpen() bool { return m.opens.off.Load() }

// admitOpen reports whether an OPEN request is to be served. If so, done is called when its file is closed, or could not be opened.
func (n node) admitOpen() (done func(warm bool), admitted bool) {
	s := &n.m.opens
	if s.after == 0 {
		return func(bool) {}, !s.off.Load()
	}
	known, _ := n.m.nodes.get(n.id)
	large := known.length < 0 || n.m.wantsDirect(client.Info{Length: known.length})
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.off.Load() && !large && s.large == 0 && s.warm >= s.after {
		s.warm = 0
		n.m.stopOpens()
	}
	switch {
	case s.off.Load():
		return nil, false
	case large:
		s.warm = 0
		s.large++
	}
	return func(warm bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if large {
			s.large--
		} else if warm {
			s.warm++
		}
	}, true
}

// stopOpens turns the switch, unless an earlier process has passed a file through that is still open.
func (m *view) stopOpens() {
	for _, id := range m.open.nodes() {
		if m.open.passed(id) {
			return
		}
	}
	m.kept.noOpen.Store(true)
	m.opens.off.Store(true)
	m.log.Info("small files are read again and again: the kernel opens files by itself from now on, and passes none through")
}

// releaseForgotten closes the handles of a node that the kernel has forgotten without a RELEASE.
func (n node) releaseForgotten() {
	if !n.m.withoutOpen() || n.m.openNodes.find(n.id) == nil {
		return
	}
	for _, h := range n.m.handles.removeFilesOf(n) {
		h.closeFile()
		h.inode.mode.close(h.direct != nil)
		h.end()
	}
}
