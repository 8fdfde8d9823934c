package fuse

import (
	"context"
	"os"
	"sync"
	"syscall"

	"goosefs/draft"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// handle is an open file: its own view of the version that its node stands for.
type handle struct {
	n      node
	inode  *openInode
	file   File
	direct *os.File // where it is read from, if not from file; the inode's
	size   int64
}

// openInode is a version that programs have open through this process.
type openInode struct {
	mode    openMode
	handles int         // openInodes' lock guards it
	held    *draft.File // has the bytes, since the last name was removed; the same
}

type openInodes struct {
	mu    sync.Mutex
	nodes map[uint64]*openInode
}

// open gives the inode to a new handle.
func (o *openInodes) open(node uint64) *openInode {
	o.mu.Lock()
	defer o.mu.Unlock()
	i := o.nodes[node]
	if i == nil {
		if o.nodes == nil {
			o.nodes = make(map[uint64]*openInode)
		}
		i = &openInode{}
		o.nodes[node] = i
	}
	i.handles++
	return i
}

func (o *openInodes) close(node uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	i := o.nodes[node]
	if i.handles--; i.handles > 0 {
		return
	}
	delete(o.nodes, node)
	if i.held != nil {
		i.held.Close()
	}
}

// hold closes a draft when the inode is closed.
func (o *openInodes) hold(node uint64, f *draft.File) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if i := o.nodes[node]; i != nil && i.held == nil {
		i.held = f
		return
	}
	f.Close()
}

// find gives the inode, or nil if it is not open.
func (o *openInodes) find(node uint64) *openInode {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.nodes[node]
}

// Open opens the version that a node stands for. If the name means another one by now, or the inode is stale, it says
// ESTALE, and the kernel looks the name up and opens that.
func (s *fileSystem) Open(cancel <-chan struct{}, in *gofuse.OpenIn, out *gofuse.OpenOut) gofuse.Status {
	if s.m.opts.NoOpen {
		return gofuse.ENOSYS // the kernel does not ask again, on this mount
	}
	const writing = syscall.O_TRUNC | syscall.O_APPEND | syscall.O_CREAT
	if in.Flags&syscall.O_ACCMODE != syscall.O_RDONLY || in.Flags&writing != 0 {
		ctx, stop := s.m.change(cancel, &in.InHeader)
		defer stop()
		return status(s.openForWriting(ctx, in, out))
	}
	h, errno := node{s.m, in.NodeId}.open(request(cancel, &in.InHeader), in.Flags)
	if errno != 0 {
		return status(errno)
	}
	// Nothing is ever written, so close needs no FLUSH request.
	out.OpenFlags = gofuse.FOPEN_KEEP_CACHE | gofuse.FOPEN_NOFLUSH
	if s.m.opts.DirectIO {
		out.OpenFlags = gofuse.FOPEN_DIRECT_IO | gofuse.FOPEN_NOFLUSH
	}
	if out.BackingID = s.m.pass(h, in.Unique); out.BackingID != 0 {
		out.OpenFlags = gofuse.FOPEN_PASSTHROUGH | gofuse.FOPEN_NOFLUSH
	}
	out.Fh = s.m.handles.addFile(h, out.BackingID != 0)
	return gofuse.OK
}

func (n node) open(ctx context.Context, flags uint32) (*handle, syscall.Errno) {
	info, _, err := n.current(ctx)
	if err == nil && n.givenUp() {
		err = syscall.ESTALE
	}
	if err != nil {
		return nil, n.m.failed("open", n.path(), err)
	}
	n.m.stats.opens.Add(1)
	n.m.stats.openNow.Add(1)
	n.m.nodes.use(n.id)
	n.m.prefetcher.opened(n)
	h := &handle{n: n, inode: n.m.inodes.open(n.id), size: info.Length}
	if h.begin(ctx, info, flags) != nil {
		h.end()
		return nil, syscall.ESTALE
	}
	if h.direct == nil && !firstBlockCached(info) {
		if errno := h.firstRead(ctx, info); errno != 0 {
			h.inode.mode.close(false)
			h.end()
			h.file.Close()
			return nil, errno
		}
	}
	return h, 0
}

// givenUp says whether the file has to be opened by another inode. One that the kernel reads directly is given up when the file is written.
func (n node) givenUp() bool {
	if n.draft() != nil && n.m.open.passed(n.id) {
		n.m.staleInodes.add(n.id)
	}
	return !n.m.staleInodes.current(n.id)
}

// end is for a handle that is closed, but for its file.
func (h *handle) end() {
	h.n.m.inodes.close(h.n.id)
	h.n.m.stats.openNow.Add(-1)
}

// Release closes a file. The kernel asks for it when no read runs any more.
func (s *fileSystem) Release(_ <-chan struct{}, in *gofuse.ReleaseIn) {
	defer s.m.locks.closed(in.NodeId, in.Fh, in.LockOwner, false) // when others can see what was written
	if in.Fh&handleWritten != 0 {
		s.closeWriter(in)
		return
	}
	h, passed := s.m.handles.removeFile(in.Fh), in.Fh&handlePassed != 0
	if h != nil {
		if h.direct != nil && passed {
			h.countPassthrough()
		}
		if err := h.file.Close(); err != nil {
			s.m.log.Debug("close failed", "path", h.n.path(), "err", err)
		}
	}
	if unused := s.m.open.released(in.NodeId, in.Unique, passed); unused != 0 {
		s.m.notifier.UnregisterBackingFd(unused)
	}
	if h != nil {
		h.inode.mode.close(h.direct != nil)
		h.end() // now the next open is the first
	}
}
