package fuse

import (
	"context"
	"encoding/binary"
	"fmt"
	"io/fs"
	"sync"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// notifier tells the kernel what has changed: it is go-fuse's server, which only cannot let an entry expire.
type notifier struct {
	*gofuse.Server
	fd      int     // a copy of the connection, so that it cannot have become another file
	backing Backing // nil: this process may do that itself

	unreadable []byte // one byte of a mapping without access, see [notifier.lengthen]

	busy sync.RWMutex // held for reading by a thread that may wait in the kernel for an answer of this mount
}

func newNotifier(connection int, b Backing) (*notifier, error) {
	fd, err := unix.FcntlInt(uintptr(connection), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "mount", Path: "/dev/fuse", Err: fmt.Errorf("cannot duplicate the connection: %w", err)}
	}
	unreadable, err := unix.Mmap(-1, 0, 1, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		unix.Close(fd)
		return nil, &fs.PathError{Op: "mount", Path: "/dev/fuse", Err: fmt.Errorf("cannot map a page: %w", err)}
	}
	return &notifier{fd: fd, backing: b, unreadable: unreadable}, nil
}

// close is for when nobody tells the kernel anything any more. The mapping stays: a late notice must never find its byte readable.
func (n *notifier) close() { unix.Close(n.fd) }

// attributes has the kernel ask again for those of a file or link, and for what is in a directory. Pages of a file stay: see
// [node.show]. known says whether the kernel has the inode.
func (n *notifier) attributes(node uint64, kind uint32) (known bool) {
	from := int64(-1)
	if kind == unix.S_IFDIR {
		from = 0
	}
	return n.pagesIn(node, from, 0) != gofuse.ENOENT
}

// pages has the kernel drop those of a file.
func (n *notifier) pages(node uint64) { n.pagesIn(node, 0, 0) }

// pagesFrom has it drop those from an offset on.
func (n *notifier) pagesFrom(node uint64, off int64) { n.pagesIn(node, off, 0) }

// pagesIn has it drop those of a range. A length of 0 reaches to the end; a negative offset drops only the attributes.
func (n *notifier) pagesIn(node uint64, off, length int64) gofuse.Status {
	n.busy.RLock()
	defer n.busy.RUnlock()
	return n.InodeNotify(node, off, length)
}

// lengthen has the kernel take a file for at least so long. It drops attributes that cross a notice or a write, and yet gives them to stat:
// a program would then get SIGBUS, or a short read, below the length that it was told. The only notice that sets a length is that of bytes
// for the page cache. This one sets it and then fails, as its byte cannot be read, so no page changes. It waits for that of the last byte.
func (n *notifier) lengthen(node uint64, length int64) {
	n.busy.RLock()
	_, _ = unix.Writev(n.fd, [][]byte{storing(node, length-1, 1), n.unreadable})
	n.busy.RUnlock()
	n.pagesFrom(node, length-1) // a reader would fill the empty page itself, and keep it while the file grows further
}

// lookUp has the kernel walk a path of this host. It moves its entry of a directory that it knew by another name.
func (n *notifier) lookUp(path string) error {
	n.busy.RLock()
	defer n.busy.RUnlock()
	return unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW|unix.AT_STATX_DONT_SYNC, 0, &unix.Statx_t{})
}

// askPause is how often the mount looks whether the kernel has taken a length.
const askPause = 100 * time.Microsecond

// askUntil has the kernel ask for the attributes of the file at a path of this host, until its length of it is good or ctx ends. A stat may
// wait for pages after it has set the length, so good is called meanwhile. It returns when all stats have.
func (n *notifier) askUntil(ctx context.Context, path string, ino uint64, good func(length int64) bool) {
	n.busy.RLock()
	fd, err := unix.Open(path, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if n.busy.RUnlock(); err != nil {
		return // it is no longer there
	}
	var asking sync.WaitGroup
	defer unix.Close(fd)
	defer asking.Wait()
	var answered chan struct{} // of the last stat; nil: another is due
	for last := uint64(0); ctx.Err() == nil; {
		var st unix.Statx_t
		if unix.Statx(fd, "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_SIZE|unix.STATX_INO, &st) != nil || st.Ino != ino || good(int64(st.Size)) {
			return
		}
		if answered == nil || st.Size != last { // or it has set a length that is outdated by now
			done := make(chan struct{})
			answered, last = done, st.Size
			asking.Go(func() {
				defer close(done)
				n.busy.RLock()
				defer n.busy.RUnlock()
				_ = unix.Statx(fd, "", unix.AT_EMPTY_PATH|unix.AT_STATX_FORCE_SYNC, unix.STATX_SIZE, &unix.Statx_t{})
			})
		}
		select {
		case <-answered:
			answered = nil
		case <-time.After(askPause):
		}
	}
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
	n.send(invalidation(dir, name, gofuse.EXPIRE_ONLY))
}

// drop has the kernel drop an entry, and if nobody uses it the inode with all pages of the file.
func (n *notifier) drop(dir uint64, name string) { n.send(invalidation(dir, name, 0)) }

// send tells the kernel something. Errors say that it knew nothing.
func (n *notifier) send(message []byte) {
	n.busy.RLock()
	defer n.busy.RUnlock()
	for {
		if _, err := unix.Write(n.fd, message); err != unix.EINTR {
			return
		}
	}
}

// Hush is for a process that is about to exit and leave the mount to another. It returns when no thread tells the kernel of a change, and
// none does until ctx ends. The kernel may have such a thread wait for the answer to a request. The process could then not end before
// its successor gives that answer, but a service manager starts the successor only when it has ended.
func (m *Mounted) Hush(ctx context.Context) {
	// Lock would hold up new readers, and the answer that an old one waits for may need one.
	for !m.notifier.busy.TryLock() {
		select {
		case <-ctx.Done():
			return
		case <-time.After(100 * time.Microsecond):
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
