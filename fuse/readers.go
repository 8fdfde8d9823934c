package fuse

import (
	"container/list"
	"context"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/fuse/prefetch"
	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

const (
	maxIdleFiles    = 128             // files that are kept and not being read, at most
	idleFileTimeout = 2 * time.Second // how long each of them is
)

// readers has one [File] for each inode that is being read. All handles of an inode share it, so that programs which divide a file among
// them are seen as one reader. The zero value is empty.
//
// A mount with Options.NoOpen answers its first OPEN with ENOSYS and gets no other, so a small file whose pages the kernel keeps costs no
// request at all. Its reads have no handle, nor have those of files that an earlier process opened. Their reader stays for a while after
// the last one.
type readers struct {
	any   openNode     // stands for each file without a handle when the kernel drops pages
	inUse atomic.Int64 // room in the cache for the files that have readers. Of a large one, only a part is needed at a time
	mu    struct {
		sync.Mutex
		nodes  map[uint64]*nodeReader
		idle   list.List // of *nodeReader, the one read last in front
		sweeps bool      // sweep will be called
		closed bool
	}
}

// nodeReader is a node's file.
type nodeReader struct {
	File
	n       node
	version readVersion
	counted bool // as an open file, for it had no handle
	retired bool // another version has its place: it is closed after its last read
	readers int
	place   *list.Element // nil while there are readers
	since   time.Time     // it has had none
}

// readVersion is what a reader relies on of a file.
type readVersion struct {
	id, revision, length int64
	patched              bool
}

func readVersionOf(info *client.Info) readVersion {
	return readVersion{info.ID, info.Revision, info.Length, info.Patched}
}

// withoutOpen reports whether files are read without being opened.
func (m *Mounted) withoutOpen() bool { return m.opts.NoOpen || m.openEnded }

// reader returns the reader of a version, which the caller releases. h is nil for a read without a handle.
func (n node) reader(info *client.Info, h *handle) *nodeReader {
	fresh := false
	k := n.m.readers.acquire(n, readVersionOf(info), h == nil, func() File {
		fresh = true
		return n.m.openVersion(*info)
	})
	if fresh {
		n.m.nodes.use(n.id)
		n.m.prefetcher.opened(n)
	}
	return k
}

// readUnopened reads without a handle.
func (n node) readUnopened(ctx context.Context, info *client.Info, want []byte, off int64) (gofuse.ReadResult, syscall.Errno) {
	k := n.reader(info, nil)
	result, errno := k.fill(ctx, want, off)
	n.m.readers.release(k, errno == 0 && int64(len(want)) == info.Length) // then the kernel has all its pages
	return result, errno
}

// retire has the next read open the file again: its bytes may have moved.
func (s *readers) retire(k *nodeReader) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !k.retired {
		k.retired = true
		delete(s.mu.nodes, k.n.id)
	}
}

// acquire gives the node's file to a reader, and opens it if need be.
func (s *readers) acquire(n node, version readVersion, unopened bool, open func() File) *nodeReader {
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
		k = &nodeReader{n: n, File: open(), version: version, counted: unopened}
		if setKey(&s.mu.nodes, n.id, k); unopened {
			n.m.stats.opens.Add(1)
			n.m.stats.openNow.Add(1)
		}
	}
	if k.place != nil {
		s.mu.idle.Remove(k.place)
		k.place = nil
	}
	if k.readers++; k.readers == 1 {
		s.inUse.Add(min(version.length, prefetch.Largest))
	}
	return k
}

// release takes it back. done: nobody is expected to read on.
func (s *readers) release(k *nodeReader, done bool) {
	s.mu.Lock()
	var off []File
	if k.readers--; k.readers == 0 {
		s.inUse.Add(-min(k.version.length, prefetch.Largest))
		k.place, k.since = s.mu.idle.PushFront(k), time.Now()
		switch {
		case done || k.retired || s.mu.closed:
			off = append(off, s.removeLocked(k))
		case s.mu.idle.Len() > maxIdleFiles:
			off = append(off, s.removeLocked(s.mu.idle.Back().Value.(*nodeReader)))
		}
	}
	s.sweepLaterLocked()
	s.mu.Unlock()
	closeAll(off)
}

// holds says whether the node's file is kept.
func (s *readers) holds(node uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.nodes[node] != nil
}

// removeLocked takes an idle file off; the caller closes it.
func (s *readers) removeLocked(k *nodeReader) File {
	s.mu.idle.Remove(k.place)
	if !k.retired {
		delete(s.mu.nodes, k.n.id)
	}
	if k.counted {
		k.n.m.stats.openNow.Add(-1)
	}
	return k.File
}

func (s *readers) sweepLaterLocked() {
	if !s.mu.sweeps && s.mu.idle.Len() > 0 {
		s.mu.sweeps = true
		time.AfterFunc(idleFileTimeout, s.sweep)
	}
}

// sweep closes what has been idle for long.
func (s *readers) sweep() {
	s.mu.Lock()
	s.mu.sweeps = false
	var off []File
	for back := s.mu.idle.Back(); back != nil; back = s.mu.idle.Back() {
		k := back.Value.(*nodeReader)
		if !s.mu.closed && time.Since(k.since) < idleFileTimeout {
			break
		}
		off = append(off, s.removeLocked(k))
	}
	s.sweepLaterLocked()
	s.mu.Unlock()
	closeAll(off)
}

// close closes all; those that are being read when they have been.
func (s *readers) close() {
	s.mu.Lock()
	s.mu.closed = true
	s.mu.Unlock()
	s.sweep()
}

func closeAll(files []File) {
	for _, f := range files {
		_ = f.Close() // what was read is right; there is nothing to be told
	}
}
