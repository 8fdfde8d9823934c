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
	"unsafe"

	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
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
	f, _ := file.Direct(ctx)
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
		if f, err = file.Direct(ctx); f != nil {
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

// Reasons why a file is not read directly.
var (
	errOtherWay   = errors.New("the file is already open through the mount")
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
func (o *openNode) descriptor() (d *descriptor, why error) {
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
	d, why := n.opened().descriptor()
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
	f, err := file.Direct(ctx)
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

// Backing gives the kernel files that it reads itself, for a server that has no right to.
type Backing interface {
	OpenBacking(file *os.File) (id int32, err error)
	CloseBacking(id int32) error
}

const (
	backingOpen  = 0x4010e501 // FUSE_DEV_IOC_BACKING_OPEN of linux/fuse.h
	backingClose = 0x4004e502
)

// OpenBacking implements [Backing], as root.
func (c *Connection) OpenBacking(file *os.File) (int32, error) {
	which := gofuse.BackingMap{Fd: int32(file.Fd())}
	id, _, errno := unix.Syscall(unix.SYS_IOCTL, c.Device.Fd(), backingOpen, uintptr(unsafe.Pointer(&which)))
	if errno != 0 {
		return 0, errno
	}
	return int32(id), nil
}

// CloseBacking implements [Backing].
func (c *Connection) CloseBacking(id int32) error {
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, c.Device.Fd(), backingClose, uintptr(unsafe.Pointer(&id))); errno != 0 {
		return errno
	}
	return nil
}

// RegisterBackingFd takes the way that the mount has.
func (n *notifier) RegisterBackingFd(which *gofuse.BackingMap) (int32, syscall.Errno) {
	if n.backing == nil {
		return n.Server.RegisterBackingFd(which)
	}
	fd, err := unix.FcntlInt(uintptr(which.Fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return 0, syscall.EBADF
	}
	file := os.NewFile(uintptr(fd), "backing")
	defer file.Close()
	id, err := n.backing.OpenBacking(file)
	var errno syscall.Errno
	if err != nil && !errors.As(err, &errno) {
		errno = syscall.EAGAIN
	}
	return id, errno
}

// UnregisterBackingFd does the same for the end of a file.
func (n *notifier) UnregisterBackingFd(id int32) {
	if n.backing == nil {
		n.Server.UnregisterBackingFd(id)
	} else {
		n.backing.CloseBacking(id)
	}
}

// countPassthrough counts a file that the kernel read itself, when it is closed. Nobody tells how much of it was read: the
// estimate is what the kernel's page cache holds of it, or did lately, which is all of a small file that was read once.
func (h *handle) countPassthrough() {
	bytes, stat := h.opened.Length, unix.Cachestat_t{}
	if unix.Cachestat(uint(h.direct.file.Fd()), &unix.CachestatRange{}, &stat, 0) == nil {
		bytes = min(bytes, int64(stat.Cache+stat.Evicted)*int64(os.Getpagesize()))
	}
	h.n.m.tree.CountPassthrough(bytes)
}

// noteUse is for a file that is being closed.
func (h *handle) noteUse() {
	if h.direct == nil && h.reader.Load() == nil { // all bytes came from the kernel's pages
		h.n.m.tree.NoteUse(*h.opened)
	}
}
