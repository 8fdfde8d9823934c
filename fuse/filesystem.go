package fuse

import (
	"context"
	"errors"
	"io/fs"
	"math"
	"sync"
	"sync/atomic"
	"syscall"

	"goosefs/fuse/draft"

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

// handles are the open files and directories of this process, by the numbers that the kernel calls them. A number says which process
// gave it, and whether the kernel reads the file itself. Those of earlier processes mean nothing here but that: a file is read
// without a handle then, and a directory is opened again.
type handles struct {
	process uint64 // which one of the mount this is, from 1

	last    atomic.Uint64
	files   lockedMap[uint64, *handle]     // nil: another process opened it, or it is read without being open
	writers lockedMap[uint64, writeHandle] // zero: it is not open for writing, or another process opened it
	dirs    lockedMap[uint64, *dirHandle]
	opened  lockedCounts[uint64] // of dirs, by node
}

type writeHandle struct {
	file    *draft.File
	authors *authorSet
}

const (
	handleProcess = 48      // bits before the number of the process
	handlePassed  = 1 << 40 // the kernel reads the file itself
	handleWritten = 1 << 41 // the file is open for writing
	handleDirect  = 1 << 42 // and bypasses the kernel's pages
	handleCounted = 1 << 43 // the directory counts in the shared memory, see readdir.go
)

func (h *handles) addFile(f *handle, passed bool) (number uint64) {
	number = h.process<<handleProcess | h.last.Add(1)
	if passed {
		number |= handlePassed
	}
	h.files.set(number, f)
	return number
}

func (h *handles) addDir(d *dirHandle) (number uint64) {
	number = h.process<<handleProcess | handleCounted | h.last.Add(1)
	h.dirs.set(number, d)
	h.opened.add(d.n.id, 1)
	return number
}

// dropDir removes a directory, and returns it; nil if this process has not seen it.
func (h *handles) dropDir(number uint64) *dirHandle {
	d := h.dirs.drop(number)
	if d != nil {
		h.opened.add(d.n.id, -1)
	}
	return d
}

// dir gives an open directory. One that another process opened is opened again, by open.
func (h *handles) dir(number uint64, open func() *dirHandle) *dirHandle {
	return h.dirs.change(number, func(d **dirHandle) {
		if *d == nil {
			*d = open()
			h.opened.add((*d).n.id, 1)
		}
	})
}

// hasDir says whether a directory is open.
func (h *handles) hasDir(n node) bool { return h.opened.of(n.id) > 0 }

// addWriter is for a file that is open for writing.
func (h *handles) addWriter(f *draft.File, direct bool) (number uint64) {
	number = h.process<<handleProcess | handleWritten | h.last.Add(1)
	if direct {
		number |= handleDirect
	}
	h.writers.set(number, writeHandle{f, &authorSet{}})
	return number
}

// translated are the errnos that mean one thing to the cluster and another to a program that reads files. All others
// pass as they are.
var translated = map[syscall.Errno]syscall.Errno{
	syscall.ECANCELED: syscall.EINTR, // the program was killed while we waited
	// Programs take EAGAIN for "not ready yet" and some retry at once for ever.
	syscall.EAGAIN:    syscall.EIO,
	syscall.ETIMEDOUT: syscall.EIO,
	// These would make the kernel think of itself or of the mount, not of the file.
	syscall.ENOSYS:   syscall.EIO, // remembered: the kernel would never send that request again
	syscall.ENOTCONN: syscall.EIO, // reads like a dead mount
	syscall.ENODEV:   syscall.EIO, // the same
	syscall.ERANGE:   syscall.EIO, // to getxattr it means: bring a larger buffer
	// Who the mount is was not believed; no program knows the word for that.
	syscall.ENOKEY: syscall.EACCES,
}

// errnoOf is what the kernel is told of err. Every failure of a [Tree] passes here.
//
// It goes by the errno, never by errors.Is with fs.ErrExist and kin: ENOTEMPTY, for one, "is" fs.ErrExist.
func errnoOf(err error) syscall.Errno {
	if err == nil {
		return 0
	}
	var errno syscall.Errno
	switch {
	case errors.As(err, &errno) && errno != 0:
		if other, ok := translated[errno]; ok {
			return other
		}
		return errno
	case errors.Is(err, context.Canceled):
		return syscall.EINTR
	case errors.Is(err, fs.ErrNotExist):
		return syscall.ENOENT
	case errors.Is(err, fs.ErrPermission):
		return syscall.EACCES
	}
	return syscall.EIO
}

// lockedMap is a map that is safe for concurrent use. The zero value is empty. A missing key has the zero value.
type lockedMap[K comparable, V any] struct {
	mu     sync.RWMutex
	values map[K]V
}

func (m *lockedMap[K, V]) of(key K) V {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.values[key]
}

func (m *lockedMap[K, V]) set(key K, value V) { m.setBounded(key, value, math.MaxInt) }

func (m *lockedMap[K, V]) setBounded(key K, value V, limit int) {
	m.changeBounded(key, limit, func(v *V) { *v = value })
}

// change updates a value under the lock, and returns the result.
func (m *lockedMap[K, V]) change(key K, do func(*V)) V { return m.changeBounded(key, math.MaxInt, do) }

// changeBounded is change that first empties a map with limit keys or more.
func (m *lockedMap[K, V]) changeBounded(key K, limit int, do func(*V)) V {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.values) >= limit {
		m.values = nil
	}
	value := m.values[key]
	do(&value)
	setKey(&m.values, key, value)
	return value
}

// drop removes a key, and returns its value.
func (m *lockedMap[K, V]) drop(key K) V {
	m.mu.Lock()
	defer m.mu.Unlock()
	value := m.values[key]
	delete(m.values, key)
	return value
}

// lockedCounts is a lockedMap that has no key whose count is 0.
type lockedCounts[K comparable] struct{ lockedMap[K, int] }

func (c *lockedCounts[K]) add(key K, more int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	setKey(&c.values, key, c.values[key]+more)
	if c.values[key] == 0 {
		delete(c.values, key)
	}
}

// setKey sets a key of a map, which it makes if that is nil.
func setKey[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = make(map[K]V)
	}
	(*m)[key] = value
}
