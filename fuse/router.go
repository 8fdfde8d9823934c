package fuse

import (
	"cmp"
	"iter"
	"path"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client/activity"
	"goosefs/internal/meter"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// router passes each request of the kernel to a view, and counts how long the answers take. What the kernel does not wait for is not counted.
//
// The current view serves its own files and all directories. A file of an ended history can only be read and closed. All else fails with
// ESTALE, upon which the kernel looks the path up again if it has one. So nothing that was written to such a file is ever published.
type router struct {
	gofuse.RawFileSystem // refuses what is not implemented
	m                    *Mounted
	took                 map[string]*meter.Histogram // by operation
}

func newRouter(m *Mounted) *router {
	r := &router{gofuse.NewDefaultRawFileSystem(), m, make(map[string]*meter.Histogram)}
	for op := range strings.FieldsSeq("lookup getattr open read opendir readdir readlink getxattr statfs create write flush fsync setattr mkdir rename unlink rmdir") {
		r.took[op] = m.took.Of(op)
	}
	return r
}

// Latencies yields how long the answers to the kernel took, by operation.
func (m *Mounted) Latencies() iter.Seq2[string, meter.Distribution] { return m.took.All() }

// Activity returns where requests can be watched, and the mount's device number if it is known.
func (m *Mounted) Activity() (hub *activity.Hub, device string) { return &m.activity, m.dev }

// begin notes a request about a node, or about a name in it. It returns the arguments of end.
func (r *router) begin(op string, in *gofuse.InHeader, name string) (*meter.Histogram, uint64, time.Time) {
	if r.m.activity.Watched() {
		at := path.Join(node{r.m.view(), in.NodeId}.hostPath(), name)
		r.m.activity.Begin(in.Unique, activity.Event{Time: time.Now(), Op: op, PID: in.Pid, Path: activity.Text(at)})
	}
	return r.took[op], in.Unique, time.Now()
}

func (r *router) end(took *meter.Histogram, request uint64, began time.Time) {
	if r.m.activity.End(request); took != nil {
		took.Observe(time.Since(began))
	}
}

const statusStale = gofuse.Status(syscall.ESTALE)

// serves reports whether the view answers for a node.
func (m *view) serves(id uint64) bool {
	return !m.inodes.inherited(id) || node{m, id}.kind() == syscall.S_IFDIR
}

// serve has the current view answer a request about a node. A request that fails because the history ends under it is repeated in the next.
func (r *router) serve(node uint64, answer func(*fileSystem) gofuse.Status) gofuse.Status {
	for v := r.m.view(); v.serves(node); {
		code := answer(v.kernel)
		next := r.m.view()
		if code == gofuse.OK || next == v {
			return code
		}
		v = next
	}
	return statusStale
}

// owner returns the view that a node is open in; nil if its history has ended, and this process has no view of that.
func (r *router) owner(node uint64) *view {
	if v := r.m.view(); v.serves(node) {
		return v
	}
	return r.m.retiredView(node)
}

// Init is called once, before the first request.
func (r *router) Init(server *gofuse.Server) { r.m.notifier.Server = server }

func (r *router) String() string { return subtype }

func (r *router) Forget(node, lookups uint64) { r.m.view().kernel.Forget(node, lookups) }

func (r *router) ReleaseDir(in *gofuse.ReleaseIn) { r.m.view().kernel.ReleaseDir(in) }

func (r *router) StatFs(cancel <-chan struct{}, header *gofuse.InHeader, out *gofuse.StatfsOut) gofuse.Status {
	defer r.end(r.begin("statfs", header, ""))
	return r.m.view().kernel.StatFs(cancel, header, out)
}

func (r *router) Tmpfile(cancel <-chan struct{}, in *gofuse.CreateIn, out *gofuse.CreateOut) gofuse.Status {
	return r.m.view().kernel.Tmpfile(cancel, in, out)
}

func (r *router) Link(cancel <-chan struct{}, in *gofuse.LinkIn, name string, out *gofuse.EntryOut) gofuse.Status {
	defer r.end(r.begin("link", &in.InHeader, name))
	return r.serve(in.Oldnodeid, func(s *fileSystem) gofuse.Status { return s.Link(cancel, in, name, out) })
}

// GetAttr gives the attributes of an ended history's file only to reads, which name their handle. fstat fails: the file that has its path
// now may have the same inode number, and a follower such as tail -F would never open it.
func (r *router) GetAttr(cancel <-chan struct{}, in *gofuse.GetAttrIn, out *gofuse.AttrOut) gofuse.Status {
	defer r.end(r.begin("getattr", &in.InHeader, ""))
	code := r.serve(in.NodeId, func(s *fileSystem) gofuse.Status { return s.GetAttr(cancel, in, out) })
	if code != statusStale || in.Flags()&gofuse.FUSE_GETATTR_FH == 0 || r.m.view().serves(in.NodeId) {
		return code
	}
	if old := r.m.retiredView(in.NodeId); old != nil {
		code = old.kernel.GetAttr(cancel, in, out)
		out.SetTimeout(0)
	}
	return code
}

func (r *router) Read(cancel <-chan struct{}, in *gofuse.ReadIn, buf []byte) (gofuse.ReadResult, gofuse.Status) {
	defer r.end(r.begin("read", &in.InHeader, ""))
	v := r.owner(in.NodeId)
	if v == nil {
		return nil, statusStale
	}
	if v.locks.lost(in.NodeId, in.Fh) {
		return nil, gofuse.EIO
	}
	result, code := v.kernel.Read(cancel, in, buf)
	if code.Ok() {
		r.m.activity.Transfer(in.Unique, in.Offset, result.Size())
	}
	return result, code
}

// Flush fails for every writer of an ended history, also without new bytes: those that it has published may be lost.
func (r *router) Flush(cancel <-chan struct{}, in *gofuse.FlushIn) gofuse.Status {
	defer r.end(r.begin("flush", &in.InHeader, ""))
	code := r.serve(in.NodeId, func(s *fileSystem) gofuse.Status { return s.Flush(cancel, in) })
	if code == statusStale && in.Fh&handleWritten == 0 {
		return gofuse.OK
	}
	return code
}

func (r *router) Release(cancel <-chan struct{}, in *gofuse.ReleaseIn) {
	v := cmp.Or(r.owner(in.NodeId), r.m.view()) // any view can take the handle out of the shared memory
	v.kernel.Release(cancel, in)
	if v.binding.Ended() {
		r.m.dropIdle()
	}
}

// The requests that [router.serve] routes by their node alone. Those that need a right of it go through [router.admitting].

func (r *router) Lookup(cancel <-chan struct{}, header *gofuse.InHeader, name string, out *gofuse.EntryOut) gofuse.Status {
	defer r.end(r.begin("lookup", header, name))
	return r.serve(header.NodeId, func(s *fileSystem) gofuse.Status { return s.Lookup(cancel, header, name, out) })
}

// Open lets the current view know of the second try for a file of an ended history. It must not send that one back, too.
func (r *router) Open(cancel <-chan struct{}, in *gofuse.OpenIn, out *gofuse.OpenOut) gofuse.Status {
	defer r.end(r.begin("open", &in.InHeader, ""))
	code := r.admitting(cancel, &in.InHeader, rightsToOpen(in.Flags), func(s *fileSystem) gofuse.Status {
		if in.Flags&syscall.O_TRUNC != 0 {
			return s.changing(in.NodeId, anyWriter, func() gofuse.Status { return s.Open(cancel, in, out) })
		}
		return s.Open(cancel, in, out)
	})
	if v := r.m.view(); code == statusStale && !v.serves(in.NodeId) {
		node{v, in.NodeId}.again(in.Pid, syscall.ESTALE, false)
	}
	return code
}

func (r *router) OpenDir(cancel <-chan struct{}, in *gofuse.OpenIn, out *gofuse.OpenOut) gofuse.Status {
	defer r.end(r.begin("opendir", &in.InHeader, ""))
	return r.admitting(cancel, &in.InHeader, unix.R_OK, func(s *fileSystem) gofuse.Status { return s.OpenDir(cancel, in, out) })
}

func (r *router) ReadDir(cancel <-chan struct{}, in *gofuse.ReadIn, out *gofuse.DirEntryList) gofuse.Status {
	defer r.end(r.begin("readdir", &in.InHeader, ""))
	return r.serve(in.NodeId, func(s *fileSystem) gofuse.Status { return s.ReadDir(cancel, in, out) })
}

func (r *router) ReadDirPlus(cancel <-chan struct{}, in *gofuse.ReadIn, out *gofuse.DirEntryList) gofuse.Status {
	defer r.end(r.begin("readdir", &in.InHeader, ""))
	return r.serve(in.NodeId, func(s *fileSystem) gofuse.Status { return s.ReadDirPlus(cancel, in, out) })
}

func (r *router) Create(cancel <-chan struct{}, in *gofuse.CreateIn, name string, out *gofuse.CreateOut) gofuse.Status {
	defer r.end(r.begin("create", &in.InHeader, name))
	return r.admitting(cancel, &in.InHeader, unix.W_OK, func(s *fileSystem) gofuse.Status { return s.Create(cancel, in, name, out) })
}

func (r *router) Mknod(cancel <-chan struct{}, in *gofuse.MknodIn, name string, out *gofuse.EntryOut) gofuse.Status {
	defer r.end(r.begin("mknod", &in.InHeader, name))
	return r.admitting(cancel, &in.InHeader, unix.W_OK, func(s *fileSystem) gofuse.Status { return s.Mknod(cancel, in, name, out) })
}

func (r *router) Mkdir(cancel <-chan struct{}, in *gofuse.MkdirIn, name string, out *gofuse.EntryOut) gofuse.Status {
	defer r.end(r.begin("mkdir", &in.InHeader, name))
	return r.admitting(cancel, &in.InHeader, unix.W_OK, func(s *fileSystem) gofuse.Status { return s.Mkdir(cancel, in, name, out) })
}

func (r *router) Symlink(cancel <-chan struct{}, header *gofuse.InHeader, target, name string, out *gofuse.EntryOut) gofuse.Status {
	defer r.end(r.begin("symlink", header, name))
	return r.admitting(cancel, header, unix.W_OK, func(s *fileSystem) gofuse.Status { return s.Symlink(cancel, header, target, name, out) })
}

func (r *router) Rename(cancel <-chan struct{}, in *gofuse.RenameIn, oldName, newName string) gofuse.Status {
	defer r.end(r.begin("rename", &in.InHeader, oldName))
	return r.admitting(cancel, &in.InHeader, unix.W_OK, func(s *fileSystem) gofuse.Status { return s.Rename(cancel, in, oldName, newName) })
}

func (r *router) Unlink(cancel <-chan struct{}, header *gofuse.InHeader, name string) gofuse.Status {
	defer r.end(r.begin("unlink", header, name))
	return r.admitting(cancel, header, unix.W_OK, func(s *fileSystem) gofuse.Status { return status(s.remove(cancel, header, name)) })
}

func (r *router) Rmdir(cancel <-chan struct{}, header *gofuse.InHeader, name string) gofuse.Status {
	defer r.end(r.begin("rmdir", header, name))
	return r.admitting(cancel, header, unix.W_OK, func(s *fileSystem) gofuse.Status { return status(s.remove(cancel, header, name)) })
}

func (r *router) SetAttr(cancel <-chan struct{}, in *gofuse.SetAttrIn, out *gofuse.AttrOut) gofuse.Status {
	defer r.end(r.begin("setattr", &in.InHeader, ""))
	return r.admitting(cancel, &in.InHeader, rightsToSet(in), func(s *fileSystem) gofuse.Status {
		fh, open := in.GetFh()
		if _, resizes := in.GetSize(); resizes && !open {
			fh = anyWriter
		}
		return s.changing(in.NodeId, fh, func() gofuse.Status { return s.SetAttr(cancel, in, out) })
	})
}

func (r *router) SetXAttr(cancel <-chan struct{}, in *gofuse.SetXAttrIn, attr string, data []byte) gofuse.Status {
	defer r.end(r.begin("setxattr", &in.InHeader, ""))
	return r.admitting(cancel, &in.InHeader, rightsToSetXattr(attr), func(s *fileSystem) gofuse.Status { return s.SetXAttr(cancel, in, attr, data) })
}

func (r *router) RemoveXAttr(cancel <-chan struct{}, header *gofuse.InHeader, attr string) gofuse.Status {
	defer r.end(r.begin("removexattr", header, ""))
	return r.admitting(cancel, header, rightsToSetXattr(attr), func(s *fileSystem) gofuse.Status { return s.RemoveXAttr(cancel, header, attr) })
}

func (r *router) Fallocate(cancel <-chan struct{}, in *gofuse.FallocateIn) gofuse.Status {
	defer r.end(r.begin("fallocate", &in.InHeader, ""))
	return r.serve(in.NodeId, func(s *fileSystem) gofuse.Status {
		return s.changing(in.NodeId, in.Fh, func() gofuse.Status { return s.Fallocate(cancel, in) })
	})
}

func (r *router) Fsync(cancel <-chan struct{}, in *gofuse.FsyncIn) gofuse.Status {
	defer r.end(r.begin("fsync", &in.InHeader, ""))
	return r.serve(in.NodeId, func(s *fileSystem) gofuse.Status {
		return s.settling(in.NodeId, in.Fh, func() gofuse.Status { return s.Fsync(cancel, in) })
	})
}

func (r *router) FsyncDir(cancel <-chan struct{}, in *gofuse.FsyncIn) gofuse.Status {
	return r.serve(in.NodeId, func(s *fileSystem) gofuse.Status { return s.FsyncDir(cancel, in) })
}

func (r *router) SetLk(cancel <-chan struct{}, in *gofuse.LkIn) gofuse.Status {
	return r.serve(in.NodeId, func(s *fileSystem) gofuse.Status {
		return s.settling(in.NodeId, in.Fh, func() gofuse.Status { return s.setLock(cancel, in, false) })
	})
}

func (r *router) SetLkw(cancel <-chan struct{}, in *gofuse.LkIn) gofuse.Status {
	return r.serve(in.NodeId, func(s *fileSystem) gofuse.Status {
		return s.settling(in.NodeId, in.Fh, func() gofuse.Status { return s.setLock(cancel, in, true) })
	})
}

func (r *router) GetLk(cancel <-chan struct{}, in *gofuse.LkIn, out *gofuse.LkOut) gofuse.Status {
	return r.serve(in.NodeId, func(s *fileSystem) gofuse.Status { return s.GetLk(cancel, in, out) })
}

func (r *router) Readlink(cancel <-chan struct{}, header *gofuse.InHeader) (target []byte, code gofuse.Status) {
	defer r.end(r.begin("readlink", header, ""))
	return serveValue(r, header.NodeId, func(s *fileSystem) ([]byte, gofuse.Status) { return s.Readlink(cancel, header) })
}

func (r *router) GetXAttr(cancel <-chan struct{}, header *gofuse.InHeader, attr string, dest []byte) (size uint32, code gofuse.Status) {
	defer r.end(r.begin("getxattr", header, ""))
	return serveValue(r, header.NodeId, func(s *fileSystem) (uint32, gofuse.Status) { return s.GetXAttr(cancel, header, attr, dest) })
}

func (r *router) ListXAttr(cancel <-chan struct{}, header *gofuse.InHeader, dest []byte) (size uint32, code gofuse.Status) {
	return serveValue(r, header.NodeId, func(s *fileSystem) (uint32, gofuse.Status) { return s.ListXAttr(cancel, header, dest) })
}

func (r *router) Write(cancel <-chan struct{}, in *gofuse.WriteIn, data []byte) (written uint32, code gofuse.Status) {
	defer r.end(r.begin("write", &in.InHeader, ""))
	r.m.activity.Transfer(in.Unique, in.Offset, len(data))
	code = r.serve(in.NodeId, func(s *fileSystem) gofuse.Status {
		return s.changing(in.NodeId, in.Fh, func() (code gofuse.Status) {
			written, code = s.Write(cancel, in, data)
			return code
		})
	})
	return written, code
}

// serveValue is [router.serve] for a request whose answer has a value.
func serveValue[T any](r *router, node uint64, answer func(*fileSystem) (T, gofuse.Status)) (value T, code gofuse.Status) {
	code = r.serve(node, func(s *fileSystem) (code gofuse.Status) {
		value, code = answer(s)
		return code
	})
	return value, code
}
