package fuse

import (
	"sync/atomic"
	"syscall"

	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// passthrough is how well the kernel reads workers' files itself.
type passthrough struct {
	unable atomic.Bool  // the kernel takes no descriptors
	passed atomic.Int64 // descriptors that it took
	checks pageChecks
	refuse atomic.Uintptr // in tests: the errno that the kernel is to say
}

// pass has the kernel read an open file itself, if it can. backing is what it calls the worker's file, or 0. If another process
// passed the file through, and it is still open, the kernel has a descriptor and takes no other.
func (m *view) pass(h *handle, request uint64) (backing int32) {
	d := h.direct
	backing, noted := m.open.opened(h.n.id, request, func() int32 {
		if d == nil || d.noPassthrough.Load() || d.revision != h.opened.Revision || m.passthrough.unable.Load() || h.n.wantedByWriter() {
			return 0
		}
		id, errno := m.register(int(d.file.Fd()))
		if errno != 0 {
			d.noPassthrough.Store(true)
			return 0
		}
		return id
	})
	if !noted && d != nil {
		d.noPassthrough.Store(true)
	}
	return backing
}

// mayPass says whether the kernel may read a file by itself. It would go on with the old bytes when the file is changed, also under a
// lock. So it may only if nobody can write the file, through this mount or any other.
func mayPass(info client.Info) bool { return info.ReadOnly }

// wantedByWriter says that an inode is written, or may be the one that a writer was sent to: the kernel repeats an open only once.
func (n node) wantedByWriter() bool {
	return n.m.changes != nil && (decodeNode(n.id).generation != 0 || n.draft() != nil)
}

// register gives the kernel a descriptor.
func (m *view) register(fd int) (id int32, errno syscall.Errno) {
	p := &m.passthrough
	if errno = syscall.Errno(p.refuse.Load()); errno == 0 {
		id, errno = m.notifier.RegisterBackingFd(&gofuse.BackingMap{Fd: int32(fd)})
	}
	switch errno {
	case 0:
		p.passed.Add(1)
	case syscall.EPERM, syscall.ENOSYS, syscall.ENOTTY, syscall.EOPNOTSUPP:
		if !p.unable.Swap(true) {
			m.log.Info("passthrough is not available: the mount reads files for the kernel", "reason", errno)
		}
	default:
		m.log.Debug("passthrough is not available for this file", "reason", errno)
	}
	return id, errno
}
