package fuse

import (
	"container/list"
	"context"
	"goosefs/client"
	"sync"
	"syscall"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// A mount whose first OPEN is answered with ENOSYS (Options.NoOpen, or [openSwitch]) is asked for no other: the kernel opens and closes
// files by itself, so a small file whose pages it keeps costs no request at all. Reads then come without a handle. They
// need none: what an open file would hold is kept with the inode from the first read until a
// while after the last one.
//
// What an OPEN would find out is known by what it leaves: whether the name means another file by now, when the entry
// expires or is invalidated; that nothing can be written, by the mount being ro.

const (
	maxIdleFiles    = 128             // files that are kept and not being read, at most
	idleFileTimeout = 2 * time.Second // how long each of them is
)

// unopenedFiles has the files of a mount that were read lately. The zero value is empty.
type unopenedFiles struct {
	any openNode // stands for each of them when the kernel drops pages
	mu  struct {
		sync.Mutex
		nodes  map[uint64]*unopenedFile
		idle   list.List // of *unopenedFile, the one read last in front
		sweeps bool      // sweep will be called
		closed bool
	}
}

// unopenedFile is a node's file.
type unopenedFile struct {
	n       node
	file    File
	version int64 // id
	retired bool  // another version has its place: it is closed after its last read
	readers int
	place   *list.Element // nil while there are readers
	since   time.Time     // it has had none
}

// readUnopened reads without a handle.
func (n node) readUnopened(ctx context.Context, info *client.Info, want []byte, off int64) (gofuse.ReadResult, syscall.Errno) {
	fresh := false
	k := n.m.unopened.acquire(n, info.ID, func() File {
		fresh = true
		return n.m.openVersion(*info)
	})
	if fresh {
		n.m.nodes.use(n.id)
		taken := info.Length // nothing tells when the reader is done; one who begins at the start is expected to read on
		if off > 0 {
			taken = int64(len(want))
		}
		n.m.prefetcher.noteTaken(n, info.Length, taken)
		n.m.prefetcher.opened(n)
	}
	result, errno := n.fill(ctx, k.file, want, off)
	// After the whole of a file nothing is left to be read: the kernel has its pages.
	n.m.unopened.release(k, errno == syscall.ESTALE || errno == 0 && int64(len(want)) == info.Length)
	return result, errno
}

// acquire gives the node's file to a reader, and opens it if need be.
func (s *unopenedFiles) acquire(n node, version int64, open func() File) *unopenedFile {
	var off []File
	defer func() { closeAll(off) }()
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.mu.nodes[n.id]
	if k != nil && k.version != version {
		if k.readers == 0 {
			off = append(off, s.removeLocked(k))
		}
		k.retired, k = true, nil
	}
	if k == nil {
		if s.mu.nodes == nil {
			s.mu.nodes = make(map[uint64]*unopenedFile)
		}
		k = &unopenedFile{n: n, file: open(), version: version}
		s.mu.nodes[n.id] = k
		n.m.stats.opens.Add(1)
		n.m.stats.openNow.Add(1)
	}
	if k.place != nil {
		s.mu.idle.Remove(k.place)
		k.place = nil
	}
	k.readers++
	return k
}

// release takes it back. done: nobody is expected to read on.
func (s *unopenedFiles) release(k *unopenedFile, done bool) {
	s.mu.Lock()
	var off []File
	if k.readers--; k.readers == 0 {
		k.place, k.since = s.mu.idle.PushFront(k), time.Now()
		switch {
		case done || k.retired || s.mu.closed:
			off = append(off, s.removeLocked(k))
		case s.mu.idle.Len() > maxIdleFiles:
			off = append(off, s.removeLocked(s.mu.idle.Back().Value.(*unopenedFile)))
		}
	}
	s.sweepLaterLocked()
	s.mu.Unlock()
	closeAll(off)
}

// holds says whether the node's file is kept.
func (s *unopenedFiles) holds(node uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.nodes[node] != nil
}

// removeLocked takes an idle file off; the caller closes it.
func (s *unopenedFiles) removeLocked(k *unopenedFile) File {
	s.mu.idle.Remove(k.place)
	if !k.retired {
		delete(s.mu.nodes, k.n.id)
	}
	k.n.m.stats.openNow.Add(-1)
	return k.file
}

func (s *unopenedFiles) sweepLaterLocked() {
	if !s.mu.sweeps && s.mu.idle.Len() > 0 {
		s.mu.sweeps = true
		time.AfterFunc(idleFileTimeout, s.sweep)
	}
}

// sweep closes what has been idle for long.
func (s *unopenedFiles) sweep() {
	s.mu.Lock()
	s.mu.sweeps = false
	var off []File
	for back := s.mu.idle.Back(); back != nil; back = s.mu.idle.Back() {
		k := back.Value.(*unopenedFile)
		if time.Since(k.since) < idleFileTimeout {
			break
		}
		off = append(off, s.removeLocked(k))
	}
	s.sweepLaterLocked()
	s.mu.Unlock()
	closeAll(off)
}

// close closes all; those that are being read when they have been.
func (s *unopenedFiles) close() {
	s.mu.Lock()
	s.mu.closed = true
	var off []File
	for s.mu.idle.Len() > 0 {
		off = append(off, s.removeLocked(s.mu.idle.Back().Value.(*unopenedFile)))
	}
	s.mu.Unlock()
	closeAll(off)
}

func closeAll(files []File) {
	for _, f := range files {
		_ = f.Close() // what was read is right; there is nothing to be told
	}
}
