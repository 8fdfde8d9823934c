package fuse

import (
	"context"
	"sync/atomic"
	"syscall"

	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// handle is a file that is open for reading.
type handle struct {
	n      node
	inode  *openNode
	direct *descriptor // of the inode; nil: it has none
	local  bool        // a worker on this host held all of the file when it was opened
	opened *client.Info

	reader atomic.Pointer[nodeReader] // nil until bytes are needed, which is never while the kernel has the pages
}

// use returns the inode's reader of a version, which the caller releases. The handle keeps it open, too.
func (h *handle) use(version *client.Info) *nodeReader {
	k := h.n.reader(version, h)
	if h.reader.Load() != k {
		h.keep(h.n.reader(version, h))
	}
	return k
}

// keep replaces the reader that the handle keeps open.
func (h *handle) keep(k *nodeReader) {
	if old := h.reader.Swap(k); old != nil {
		h.n.m.readers.release(old, true)
	}
}

// openVersion opens a file to read it for the kernel, which does not keep the pages of nodes that it is asked to forget.
func (m *view) openVersion(info client.Info) File {
	file := m.tree.OpenInfo(info)
	kept := !m.opts.DirectIO && (info.Length > smallFile || !m.crowded.Load())
	if once, able := file.(interface{ ReadOnce() }); able && kept {
		once.ReadOnce()
	}
	return file
}

// Open opens the file that a node stands for. If the name means another one by now, or the inode is stale, it says
// ESTALE, and the kernel looks the name up and opens that.
func (s *fileSystem) Open(cancel <-chan struct{}, in *gofuse.OpenIn, out *gofuse.OpenOut) gofuse.Status {
	n := node{s.m, in.NodeId}
	if s.m.withoutOpen() {
		return gofuse.ENOSYS // the kernel does not ask again, on this mount
	}
	const writing = syscall.O_TRUNC | syscall.O_APPEND | syscall.O_CREAT
	if in.Flags&syscall.O_ACCMODE != syscall.O_RDONLY || in.Flags&writing != 0 {
		ctx, stop := s.m.change(cancel, &in.InHeader)
		defer stop()
		return status(s.openForWriting(ctx, in, out))
	}
	ctx, stop := s.m.request(cancel, &in.InHeader)
	defer stop()
	h, err := n.open(ctx, in)
	if err != nil {
		return status(n.refuse("open", in.Pid, err))
	}
	s.m.retries.end(in.Pid)
	out.OpenFlags = gofuse.FOPEN_KEEP_CACHE
	if s.m.opts.DirectIO {
		out.OpenFlags = gofuse.FOPEN_DIRECT_IO
	}
	if out.BackingID = s.m.pass(h, in.Unique); out.BackingID != 0 {
		out.OpenFlags = gofuse.FOPEN_PASSTHROUGH
	}
	// Only FLUSH says that a close has ended its process's locks by fcntl. Those of a file that nobody can write are shared, and hold up nobody.
	if s.m.locks == nil || h.opened.ReadOnly {
		out.OpenFlags |= gofuse.FOPEN_NOFLUSH
	}
	out.Fh = s.m.handles.addFile(h, out.BackingID != 0)
	return gofuse.OK
}

// needsLookup says whether an open has to look up its path again: the kernel may believe a name whose change has returned on another
// host. The kernel tries only twice, and of anyThread the mount cannot be sure which try it is.
func (n node) needsLookup(thread uint32) bool {
	return n.m.invalidator.expiries.doubted() && thread != anyThread && !n.retried(thread)
}

// enter holds a file for an open, and says what it is. Unless it fails, the caller releases the node.
func (n node) enter(ctx context.Context, in *gofuse.OpenIn) (o *openNode, info *client.Info, err error) {
	o = n.hold(ctx)
	if info, err = n.verified(ctx); err == syscall.ESTALE && n.retried(in.Pid) {
		info, err = n.locateKept(ctx)
	}
	if err == nil && in.Flags&syscall.O_TRUNC == 0 { // with which the kernel drops all pages by itself
		if f := n.draft(); f != nil {
			err = f.CatchUp(ctx)
			info = new(f.Stat(*info))
		}
		n.showOpen(o, info)
	}
	if err == nil && n.givenUp() {
		err = syscall.ESTALE
	}
	if err != nil {
		n.release()
		return nil, nil, err
	}
	return o, info, nil
}

// locateKept is [node.locate] for a file that is held. If it has no name, it may have been kept for another host alone.
func (n node) locateKept(ctx context.Context) (*client.Info, error) {
	info, err := n.locate(ctx)
	if err == nil && info.Gone {
		n.m.session.Sync(ctx)
		info, err = n.locate(ctx)
	}
	return &info, err
}

func (n node) open(ctx context.Context, in *gofuse.OpenIn) (*handle, error) {
	needsLookup := n.needsLookup(in.Pid)
	o, _, err := n.enter(ctx, in)
	if err != nil {
		return nil, err
	}
	n.m.stats.opens.Add(1)
	n.m.stats.openNow.Add(1)
	h := &handle{n: n, inode: o, opened: o.version.Load()}
	if h.begin(ctx, in) != nil {
		h.end()
		return nil, syscall.ESTALE
	}
	if n.m.nodes.use(n.id); !h.local && !firstBlockCached(*h.opened) && !h.opened.Patched && n.draft() == nil {
		err = h.firstRead(ctx)
	}
	if err == nil && needsLookup { // only now: a change in the source must not be found by the last try
		err = syscall.ESTALE
	}
	if err != nil {
		h.inode.mode.close()
		h.end()
		return nil, err
	}
	return h, nil
}

// givenUp says whether the file has to be opened by another inode. One that the kernel reads directly is given up when the file is written.
func (n node) givenUp() bool {
	if n.draft() != nil && n.m.open.passed(n.id) {
		n.m.inodes.giveUp(n.id)
	}
	return !n.m.inodes.current(n.id)
}

// end is for a handle that is closed.
func (h *handle) end() {
	h.keep(nil)
	h.n.release()
	h.n.m.stats.openNow.Add(-1)
}

// Release closes a file. The kernel asks for it when no read runs any more.
func (s *fileSystem) Release(_ <-chan struct{}, in *gofuse.ReleaseIn) {
	defer s.m.locks.closed(in.NodeId, in.Fh, in.LockOwner, false) // when others can see what was written
	if s.m.handles.process > 1 {
		defer node{s.m, in.NodeId}.releaseInherited(false)
	}
	if in.Fh&handleWritten != 0 {
		s.closeWriter(in)
		return
	}
	h, passed := s.m.handles.files.drop(in.Fh), in.Fh&handlePassed != 0
	if h != nil {
		if h.direct != nil && passed {
			h.countPassthrough()
		}
		h.noteUse()
	}
	if unused := s.m.open.released(in.NodeId, in.Unique, passed); unused != 0 {
		s.m.notifier.UnregisterBackingFd(unused)
	}
	if h != nil {
		h.inode.mode.close()
		h.end() // now the next open is the first
	}
}
