package fuse

import (
	"syscall"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// fileSystem answers the kernel for one view: each operation is a method, in a file of its own. The [router] refuses all others.
type fileSystem struct {
	m *view
}

// Forget notes that the kernel has dropped a node, which it was told of so many times.
func (s *fileSystem) Forget(id, lookups uint64) {
	if s.m.nodes.forget(id, lookups) {
		s.m.forgotten(id)
	}
}

// forgotten forgets what goes with a node.
func (m *view) forgotten(id uint64) {
	if m.changes != nil && m.inodes.current(id) { // or another inode stands for the file
		m.changes.files.Forget(int64(m.inodes.number(id)))
	}
	m.inodes.forget(id)
	node{m, id}.releaseInherited(true)
	m.names.Entries.Drop(id)
	m.firstReads.drop(id)
	m.pushes.drop(id)
	if unused := m.open.forgotten(id); unused != 0 {
		m.notifier.UnregisterBackingFd(unused)
	}
}

func status(errno syscall.Errno) gofuse.Status { return gofuse.Status(errno) }
