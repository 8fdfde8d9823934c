package fuse

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"sync"
	"syscall"

	"goosefs/client"
	"goosefs/internal/pagecache"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// A file that a worker on this host holds whole is read from the worker's disk, through a descriptor that the worker
// hands over. The kernel reads it itself (passthrough), without a request to us; where it cannot, we read it for it.
// Its flock outlives the worker, which punches no hole in the file meanwhile. For small files the mount's own pages are faster.
//
// The kernel does not let an inode be open both ways: passthrough of an inode of which an open lives that is read through
// us fails with EIO. So what the first of several opens of an inode finds is how all are read until the last is closed.
//
// When others change the worker's file while it is open, those who have it open see what is on the disk. Who opens it then
// must not: its inode is stale, the kernel is told so, looks the name up again, and gets another inode.

// directer is the ability of a [File] to give a descriptor of all its bytes.
type directer interface {
	Direct(ctx context.Context) (*os.File, error)
}

// openMode is how an inode is open: by a descriptor, or by requests to the tree; never both. The zero value is not open.
type openMode struct {
	mu struct {
		sync.Mutex
		descriptor    *os.File          // of all direct opens
		uncached      *pagecache.Reader // of descriptor
		revision      int64             // of its bytes
		seen          stamp             // of the descriptor, when its worker vouched for it last
		direct        int               // open handles
		streams       int               // open handles
		noPassthrough bool              // the kernel did not take the descriptor, or may not: we read from it until the last handle is closed
		why           error             // streams are not direct
	}
}

// open decides how a new handle is read. It gives the descriptor, or nil and why there is none; errStaleInode says that there
// is to be no handle. passed says whether the kernel may have the descriptor, if there was none before.
func (w *openMode) open(ctx context.Context, file File, revision int64, passed bool) (*os.File, error) {
	if f, err, settled := w.join(); settled {
		return f, err
	} else if f != nil {
		return w.rejoin(ctx, file, f)
	}
	f, err := ask(ctx, file)
	now := stampOf(f)
	w.mu.Lock()
	defer w.mu.Unlock()
	if f != nil && (w.mu.descriptor != nil || w.mu.streams > 0) { // another open was faster
		f.Close()
		f, err = nil, errOtherWay
	}
	if f != nil {
		w.mu.descriptor, w.mu.revision, w.mu.seen, w.mu.noPassthrough = f, revision, now, !passed
		w.mu.uncached = pagecache.NewReader(f)
	}
	if w.mu.descriptor == nil {
		if w.mu.streams++; w.mu.streams == 1 {
			w.mu.why = err
		}
		return nil, err
	}
	w.mu.direct++
	return w.mu.descriptor, nil
}

// join opens as the others that are open do, if there are any. A descriptor without that being settled is one of a file
// that was changed since: the handle is counted as direct, so that the descriptor lives, until rejoin has decided.
func (w *openMode) join() (f *os.File, err error, settled bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.mu.descriptor != nil:
		w.mu.direct++
		return w.mu.descriptor, nil, !stampOf(w.mu.descriptor).differs(w.mu.seen)
	case w.mu.streams > 0:
		w.mu.streams++
		return nil, errOtherWay, true
	}
	return nil, nil, false
}

// rejoin has the worker say whether a file that was changed is right. If it does not hand out this very file any more, the
// inode is stale.
func (w *openMode) rejoin(ctx context.Context, file File, ours *os.File) (*os.File, error) {
	now := stampOf(ours) // before the question, so that what is changed after it is seen next time
	f, _ := ask(ctx, file)
	same := f != nil && sameFile(f, ours)
	f.Close() // nil is fine
	w.mu.Lock()
	defer w.mu.Unlock()
	if same {
		w.mu.seen = now
		return ours, nil
	}
	w.dropLocked()
	return nil, errStaleInode
}

// dropLocked ends a direct handle.
func (w *openMode) dropLocked() {
	if w.mu.direct--; w.mu.direct == 0 {
		w.mu.uncached.Close()
		w.mu.descriptor.Close()
		w.mu.descriptor = nil
	}
}

// stream opens a handle that is read through us. It gives the descriptor that it is read from if others are open by one.
func (w *openMode) stream() *os.File {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.descriptor != nil {
		w.mu.direct++
		return w.mu.descriptor
	}
	w.mu.streams++
	return nil
}

// close ends a handle.
func (w *openMode) close(direct bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if direct {
		w.dropLocked()
	} else {
		w.mu.streams--
	}
}

// reader reads the descriptor, for a handle that is open by it.
func (w *openMode) reader() *pagecache.Reader {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.uncached
}

// has says whether the descriptor is of a revision.
func (w *openMode) has(revision int64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.revision == revision
}

// passthroughFd is the descriptor of a revision for the kernel, if it may have it.
func (w *openMode) passthroughFd(revision int64) (fd int, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.descriptor == nil || w.mu.noPassthrough || w.mu.revision != revision {
		return 0, false
	}
	return int(w.mu.descriptor.Fd()), true
}

// refusePassthrough notes that the kernel did not take it.
func (w *openMode) refusePassthrough() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.noPassthrough = true
}

// ask asks for a descriptor.
func ask(ctx context.Context, file File) (*os.File, error) {
	if d, ok := file.(directer); ok {
		return d.Direct(ctx)
	}
	return nil, errNoDirect
}

// Reasons why a file is not read directly.
var (
	errOtherWay   = errors.New("the file is already open through the mount")
	errNoDirect   = errors.New("the file has no descriptor")
	errStaleInode = errors.New("another process changed the worker's file while it was open")
)

// wantsDirect says if a file is to be read directly if it can be.
func (m *view) wantsDirect(info client.Info) bool {
	return m.opts.Passthrough >= 0 && !m.opts.DirectIO && info.Length >= m.opts.Passthrough
}

// begin opens a handle, one way or the other. What is opened with O_DIRECT we read ourselves: the worker's disk may want
// reads to be aligned otherwise than the program aligns them. It fails with errStaleInode.
func (h *handle) begin(ctx context.Context, flags uint32) error {
	n, mode, info := h.n, &h.inode.mode, *h.opened
	if !n.m.wantsDirect(info) || n.draft() != nil {
		h.direct = mode.stream()
	} else {
		file := n.m.tree.OpenInfo(info)
		defer file.Close()
		var err error
		h.direct, err = mode.open(ctx, file, info.Revision, flags&syscall.O_DIRECT == 0 && n.m.mayPass(info))
		switch {
		case err == errStaleInode:
			n.m.inodes.giveUp(n.id)
			n.m.log.Warn("reopening a file: another process changed it on the worker's disk", "path", n.path())
			return err
		case err != nil:
			n.m.stats.streams.Add(1)
			n.m.log.Debug("cannot read the file directly", "path", n.path(), "reason", err)
		}
	}
	if h.direct != nil {
		n.m.stats.direct.Add(1)
		n.m.prefetcher.opened(n)
	}
	return nil
}

// hasDescriptor says whether the file is open by a descriptor of a worker's file.
func (n node) hasDescriptor() bool {
	i := n.m.openNodes.find(n.id)
	if i == nil {
		return false
	}
	i.mode.mu.Lock()
	defer i.mode.mu.Unlock()
	return i.mode.mu.descriptor != nil
}

// readDirect reads from the descriptor.
func (h *handle) readDirect(want []byte, off int64) (gofuse.ReadResult, syscall.Errno) {
	n, err := h.inode.mode.reader().ReadAt(want, off)
	if n < len(want) {
		return nil, h.n.m.failed("read", h.n.path(), err)
	}
	h.n.m.stats.bytes.Add(int64(n))
	if h.n.m.localReads != nil {
		h.n.m.localReads.CountLocalRead(int64(n))
	}
	return gofuse.ReadResultData(want), 0
}

// readMode tells how the file is read now or, if it is not open, would be.
func (n node) readMode(ctx context.Context, info client.Info) string {
	by := "passthrough"
	if n.m.passthrough.unable.Load() || !n.m.mayPass(info) {
		by = "descriptor"
	}
	if inode := n.m.openNodes.find(n.id); inode != nil {
		mode := &inode.mode
		mode.mu.Lock()
		direct, streams, unmapped, why := mode.mu.direct > 0, mode.mu.streams > 0, mode.mu.noPassthrough, mode.mu.why
		mode.mu.Unlock()
		switch {
		case direct && unmapped:
			return "descriptor"
		case direct:
			return by
		case streams && why != nil:
			return "mount, until the file is closed everywhere; reason when it was opened: " + bare(why)
		}
	}
	switch {
	case n.draft() != nil:
		return "mount: it was written through this mount"
	case n.m.withoutOpen():
		return "mount: the mount option no_open is set"
	case n.m.opts.Passthrough < 0 || n.m.opts.DirectIO:
		return "mount: passthrough is disabled"
	case info.Length < n.m.opts.Passthrough:
		return "mount: the file is smaller than the passthrough minimum"
	}
	file := n.m.tree.OpenInfo(info)
	defer file.Close()
	f, err := ask(ctx, file)
	if err != nil {
		return "mount: " + bare(err)
	}
	f.Close()
	return by
}

// bare is a reason without the path, which is known.
func bare(err error) string {
	if at, ok := errors.AsType[*fs.PathError](err); ok {
		err = at.Err
	}
	return err.Error()
}
