package fuse

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"time"

	"goosefs/internal/retry"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// notifier tells the kernel what has changed, and has it ask.
//
// The kernel may hold up either until this mount has answered a request, which a killed process never does. So such calls run on threads that
// do not keep the connection open (see [apartThreads]). Notices need the connection, and use a clone of it: when the original is closed, the
// kernel fails the requests that were read from that, and the notice goes on.
type notifier struct {
	*gofuse.Server
	fd      int     // see [cloneConnection]
	backing Backing // nil: this process may do that itself

	telling *apartThreads // have fd
	asking  *apartThreads
	senders sync.Map // the node of each notice that is under way, by its thread
	askers  sync.Map // the threads of [notifier.ask]

	unreadable []byte // one byte of a mapping without access, see [notifier.lengthen]

	busy sync.RWMutex // held for reading by a thread that may wait in the kernel for an answer of this mount
}

func newNotifier(connection int, o Options) (*notifier, error) {
	fd, err := cloneConnection(connection)
	if err != nil {
		return nil, &fs.PathError{Op: "mount", Path: "/dev/fuse", Err: fmt.Errorf("cannot duplicate the connection: %w", err)}
	}
	unreadable, err := unix.Mmap(-1, 0, 1, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		unix.Close(fd)
		return nil, &fs.PathError{Op: "mount", Path: "/dev/fuse", Err: fmt.Errorf("cannot map a page: %w", err)}
	}
	threads := newSharingThreads
	if o.OnlyServes {
		threads = newApartThreads
	}
	return &notifier{fd: fd, backing: o.Backing, telling: threads(fd), asking: threads(-1), unreadable: unreadable}, nil
}

// cloneConnection opens a connection a second time. A process that may not open /dev/fuse gets a copy of the descriptor.
func cloneConnection(connection int) (int, error) {
	const cloneRequest = 0x8004e500 // FUSE_DEV_IOC_CLONE of linux/fuse.h
	if fd, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0); err == nil {
		if unix.IoctlSetPointerInt(fd, cloneRequest, connection) == nil {
			return fd, nil
		}
		unix.Close(fd)
	}
	return unix.FcntlInt(uintptr(connection), unix.F_DUPFD_CLOEXEC, 0)
}

// close is for when nobody tells the kernel anything any more. The mapping stays: a late notice must never find its byte readable.
func (n *notifier) close() {
	n.telling.Close()
	n.asking.Close()
	unix.Close(n.fd)
}

// attributes has the kernel ask again for those of a file or link, and for what is in a directory. Pages of a file stay: see
// [node.show]. known says whether the kernel has the inode.
func (n *notifier) attributes(node uint64, kind uint32) (known bool) {
	from := int64(-1)
	if kind == unix.S_IFDIR {
		from = 0
	}
	n.busy.RLock()
	defer n.busy.RUnlock()
	return n.InodeNotify(node, from, 0) != gofuse.ENOENT // no request holds the pages of a directory
}

// pages has the kernel drop those of a file.
func (n *notifier) pages(node uint64) { n.pagesIn(node, 0, 0) }

// pagesFrom has it drop those from an offset on.
func (n *notifier) pagesFrom(node uint64, off int64) { n.pagesIn(node, off, 0) }

// idlePagesFrom is pagesFrom for pages that no request holds. It saves the change of threads, which takes as long as an append.
func (n *notifier) idlePagesFrom(node uint64, off int64) {
	n.busy.RLock()
	defer n.busy.RUnlock()
	n.InodeNotify(node, off, 0)
}

// pagesIn has it drop those of a range. A length of 0 reaches to the end.
func (n *notifier) pagesIn(node uint64, off, length int64) { n.send(node, dropping(node, off, length)) }

// lengthen has the kernel take a file for at least so long. It drops attributes that cross a notice or a write, and yet gives them to stat:
// a program would then get SIGBUS, or a short read, below the length that it was told. The only notice that sets a length is that of bytes
// for the page cache. This one sets it and then fails, as its byte cannot be read, so no page changes. It waits for that of the last byte.
func (n *notifier) lengthen(node uint64, length int64) {
	n.send(node, storing(node, length-1, 1), n.unreadable)
	n.pagesFrom(node, length-1) // a reader would fill the empty page itself, and keep it while the file grows further
}

// lookUp has the kernel walk a path of this host. It moves its entry of a directory that it knew by another name.
func (n *notifier) lookUp(path string) (err error) {
	n.ask(func() {
		err = unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW|unix.AT_STATX_DONT_SYNC, 0, &unix.Statx_t{})
	})
	return err
}

// ask makes a call on a path of the mount.
func (n *notifier) ask(call func()) {
	n.asking.Do(func(int) {
		n.busy.RLock()
		defer n.busy.RUnlock()
		thread := uint32(unix.Gettid())
		n.askers.Store(thread, true)
		defer n.askers.Delete(thread)
		call()
	})
}

// asks says whether the caller of a request is a thread of [notifier.ask].
func (n *notifier) asks(thread uint32) bool {
	_, is := n.askers.Load(thread)
	return is
}

// askPause is how often the mount looks whether the kernel has taken a length.
const askPause = 100 * time.Microsecond

// watchLength shows look the kernel's length of the file at a path of this host, until it is done or ctx ends. If look wants a stat, the kernel
// is made to ask for the attributes. That may wait for pages after it has set the length, so look is called meanwhile. It returns when all
// stats have, and reports whether the file was at the path.
func (n *notifier) watchLength(ctx context.Context, path string, ino uint64, look func(length int64) (done, stat bool)) (found bool) {
	n.asking.Do(func(int) {
		n.busy.RLock()
		fd, err := unix.Open(path, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if n.busy.RUnlock(); err != nil {
			return
		}
		var asking sync.WaitGroup
		defer unix.Close(fd)
		defer asking.Wait()
		thread, _ := os.Readlink("/proc/thread-self")
		file := fmt.Sprintf("/proc/%s/fd/%d", thread, fd) // as other threads reach it
		var answered chan struct{}                        // of the last stat; nil: another is due
		for last := uint64(0); ; {
			var st unix.Statx_t
			found = unix.Statx(fd, "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_SIZE|unix.STATX_INO, &st) == nil && st.Ino == ino
			if !found || ctx.Err() != nil {
				return
			}
			done, stat := look(int64(st.Size))
			if done {
				return
			}
			if stat && (answered == nil || st.Size != last) { // or it has set a length that is outdated by now
				done := make(chan struct{})
				answered, last = done, st.Size
				asking.Go(func() {
					defer close(done)
					n.ask(func() {
						_ = unix.Statx(unix.AT_FDCWD, file, unix.AT_STATX_FORCE_SYNC, unix.STATX_SIZE, &unix.Statx_t{})
					})
				})
			}
			select {
			case <-answered:
				answered = nil
			case <-time.After(askPause):
			}
		}
	})
	return found
}

// awaitsWriteback says whether a page is dropped only when the mount has answered its write-back. Before Linux 6.16 the kernel sends a copy,
// and does not wait for one that is under way.
func (n *notifier) awaitsWriteback() bool { return n.KernelSettings().Minor >= 44 }

// expires says whether the kernel can be told to ask for a name again, and not only to drop it.
func (n *notifier) expires() bool {
	return n.KernelSettings().Flags64()&gofuse.CAP_HAS_EXPIRE_ONLY != 0
}

// expire has the kernel ask for a name again. Only [view.expire] knows whether it can.
func (n *notifier) expire(dir uint64, name string) {
	n.send(dir, invalidation(dir, name, gofuse.EXPIRE_ONLY))
}

// drop has the kernel drop an entry, and if nobody uses it the inode with all pages of the file.
func (n *notifier) drop(dir uint64, name string) { n.send(dir, invalidation(dir, name, 0)) }

// send tells the kernel something about a node. Errors say that it knew nothing.
func (n *notifier) send(node uint64, message ...[]byte) {
	n.busy.RLock()
	defer n.busy.RUnlock()
	n.telling.Do(func(fd int) {
		thread := unix.Gettid()
		n.senders.Store(thread, node)
		defer n.senders.Delete(thread)
		for err := error(unix.EINTR); err == unix.EINTR; {
			_, err = unix.Writev(fd, message)
		}
	})
}

// waitsFor says whether a notice about a node waits for a lock in the kernel. Time alone does not tell: on a busy host it may wait for a processor.
func (n *notifier) waitsFor(node uint64) bool {
	for thread, about := range n.senders.Range {
		if about != node {
			continue
		}
		if stat, err := os.ReadFile(fmt.Sprintf("/proc/self/task/%d/stat", thread)); err != nil || bytes.Contains(stat, []byte(") D ")) {
			return true
		}
	}
	return false
}

// Hush is for a process that is about to exit and leave the mount to another. It returns when no thread tells the kernel of a change, and
// none does until ctx ends. The kernel may have such a thread wait for the answer to a request. The process could then not end before
// its successor gives that answer, but a service manager starts the successor only when it has ended.
func (m *Mounted) Hush(ctx context.Context) {
	// Lock would hold up new readers, and the answer that an old one waits for may need one.
	for !m.notifier.busy.TryLock() {
		if !retry.Sleep(ctx, 100*time.Microsecond) {
			return
		}
	}
	context.AfterFunc(ctx, m.notifier.busy.Unlock)
}

// invalidation is fuse_out_header and fuse_notify_inval_entry_out of linux/fuse.h, and the name with its zero.
func invalidation(parent uint64, name string, flags uint32) []byte {
	const notifyInvalEntry = 3
	b := make([]byte, 0, 16+16+len(name)+1)
	b = binary.NativeEndian.AppendUint32(b, uint32(cap(b)))
	b = binary.NativeEndian.AppendUint32(b, notifyInvalEntry)
	b = binary.NativeEndian.AppendUint64(b, 0) // no request is answered by it
	b = binary.NativeEndian.AppendUint64(b, parent)
	b = binary.NativeEndian.AppendUint32(b, uint32(len(name)))
	b = binary.NativeEndian.AppendUint32(b, flags)
	return append(append(b, name...), 0)
}

// dropping is fuse_out_header and fuse_notify_inval_inode_out.
func dropping(node uint64, off, length int64) []byte {
	const notifyInvalInode = 2
	b := make([]byte, 0, 16+24)
	b = binary.NativeEndian.AppendUint32(b, uint32(cap(b)))
	b = binary.NativeEndian.AppendUint32(b, notifyInvalInode)
	b = binary.NativeEndian.AppendUint64(b, 0)
	b = binary.NativeEndian.AppendUint64(b, node)
	b = binary.NativeEndian.AppendUint64(b, uint64(off))
	return binary.NativeEndian.AppendUint64(b, uint64(length))
}

// storing is fuse_out_header and fuse_notify_store_out, for so many bytes that follow.
func storing(node uint64, off int64, size uint32) []byte {
	const notifyStore = 4
	b := make([]byte, 0, 16+24)
	b = binary.NativeEndian.AppendUint32(b, uint32(cap(b))+size)
	b = binary.NativeEndian.AppendUint32(b, notifyStore)
	b = binary.NativeEndian.AppendUint64(b, 0)
	b = binary.NativeEndian.AppendUint64(b, node)
	b = binary.NativeEndian.AppendUint64(b, uint64(off))
	b = binary.NativeEndian.AppendUint32(b, size)
	return binary.NativeEndian.AppendUint32(b, 0)
}

// runFor waits for do, but only so long, and not after ctx has ended. do goes on to its end in any case. It is for work that the kernel may
// hold up until the caller has answered a request.
func runFor(ctx context.Context, wait time.Duration, do func()) {
	ctx, done := context.WithTimeout(ctx, wait)
	go func() {
		defer done()
		do()
	}()
	<-ctx.Done()
}

// runUntil is [runFor] that waits until enough says so. It asks every [blockedAfter], and says whether do has returned.
func runUntil(enough func() bool, do func()) (returned bool) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		do()
	}()
	for waited := false; !waited; waited = enough() {
		select {
		case <-done:
			return true
		case <-time.After(blockedAfter):
		}
	}
	return false
}
