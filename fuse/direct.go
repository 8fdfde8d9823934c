package fuse

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"syscall"

	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// A file that a worker on this host holds whole can be read by the kernel itself (passthrough), without a request to us, through a descriptor
// that the worker hands over. The kernel verifies nothing, so by default the worker hands over only files in memory. The mount never reads
// such a descriptor: its own reads go to the tree, which verifies them, also when it reads the same file.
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

// descriptor is a worker's file that is shared by all open handles of an inode.
type descriptor struct {
	file          *os.File
	revision      int64                 // of its bytes
	seen          atomic.Pointer[stamp] // when its worker vouched for it last
	noPassthrough atomic.Bool           // the kernel did not take it, or may not
}

func (d *descriptor) Close() error {
	if d == nil {
		return nil
	}
	return d.file.Close()
}

// intact reports whether the file is unchanged, or its worker still hands out this very file.
func (d *descriptor) intact(ctx context.Context, file File) bool {
	now := stampOf(d.file) // before the question, so that what is changed after it is seen next time
	if !now.differs(*d.seen.Load()) {
		return true
	}
	f, _ := ask(ctx, file)
	defer f.Close() // nil is fine
	if f == nil || !sameFile(f, d.file) {
		return false
	}
	d.seen.Store(&now)
	return true
}

// openMode is how all handles of an inode read: by a descriptor, or by requests to the tree. The zero value is not open.
type openMode struct {
	mu         sync.Mutex
	handles    int
	descriptor *descriptor
	why        error // there is none
}

// open adds a handle. It returns the descriptor, or nil and why there is none; after errStaleInode there is no handle.
// passed says whether the kernel may have a new descriptor.
func (w *openMode) open(ctx context.Context, file File, revision int64, passed bool) (d *descriptor, err error) {
	w.mu.Lock()
	d, why, first := w.descriptor, w.why, w.handles == 0
	if !first {
		w.handles++
	}
	w.mu.Unlock()
	if first {
		var f *os.File
		if f, err = ask(ctx, file); f != nil {
			d = &descriptor{file: f, revision: revision}
			d.seen.Store(new(stampOf(f)))
			d.noPassthrough.Store(!passed)
		}
		d = w.join(d, err)
	} else if d != nil && !d.intact(ctx, file) {
		w.close()
		return nil, errStaleInode
	}
	if d == nil && !first && errors.Is(why, client.ErrVerifiedOnly) {
		return nil, why
	}
	if d == nil {
		return nil, cmp.Or(err, errOtherWay)
	}
	return d, nil
}

// join adds a handle, and returns the inode's descriptor. It takes over the offered one, which counts only for the first handle.
func (w *openMode) join(offered *descriptor, why error) *descriptor {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.handles++; w.handles == 1 {
		w.descriptor, w.why = offered, why
	} else {
		offered.Close()
	}
	return w.descriptor
}

// close ends a handle.
func (w *openMode) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.handles--; w.handles == 0 {
		w.descriptor.Close()
		w.descriptor, w.why = nil, nil
	}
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
func (h *handle) begin(ctx context.Context, in *gofuse.OpenIn) error {
	n, mode, info := h.n, &h.inode.mode, *h.opened
	if !n.m.wantsDirect(info) || n.draft() != nil {
		h.direct = mode.join(nil, nil)
	} else {
		file := n.m.tree.OpenInfo(info)
		defer file.Close()
		var err error
		h.direct, err = mode.open(ctx, file, info.Revision, in.Flags&syscall.O_DIRECT == 0 && mayPass(info))
		if err == nil {
			err = h.checkPages()
		}
		switch {
		case err == errStaleInode:
			n.m.inodes.giveUp(n.id)
			n.m.log.Warn("reopening a file: its copy on the worker's disk was changed or is unreadable", "path", n.path())
			return err
		case errors.Is(err, client.ErrVerifiedOnly):
			h.local = true
		case err != nil:
			n.m.stats.streams.Add(1)
			n.m.log.Debug("cannot read the file directly", "path", n.path(), "reason", err)
		}
	}
	if h.local = h.local || h.direct != nil; h.local {
		n.m.stats.direct.Add(1)
		n.m.prefetcher.opened(n)
	}
	return nil
}

// descriptor returns the worker's file by which the node is open, or why an open has got none.
func (n node) descriptor() (d *descriptor, why error) {
	o := n.m.openNodes.find(n.id)
	if o == nil {
		return nil, nil
	}
	o.mode.mu.Lock()
	defer o.mode.mu.Unlock()
	return o.mode.descriptor, o.mode.why
}

// readMode tells how the file is read now or, if it is not open, would be.
func (n node) readMode(ctx context.Context, info client.Info) string {
	by := "passthrough"
	d, why := n.descriptor()
	if n.m.passthrough.unable.Load() || !mayPass(info) || d != nil && d.noPassthrough.Load() {
		by = "descriptor"
	}
	switch {
	case d != nil:
		return by
	case errors.Is(why, client.ErrVerifiedOnly):
		return "descriptor"
	case why != nil:
		return "mount, until the file is closed everywhere; reason when it was opened: " + bare(why)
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
	if errors.Is(err, client.ErrVerifiedOnly) {
		return "descriptor"
	}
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
