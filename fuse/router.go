package fuse

import (
	"cmp"
	"iter"
	"syscall"
	"time"

	"goosefs/latency"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// router passes each request of the kernel to a view, and counts how long the answers take. What the kernel does not wait for is not counted.
//
// The current view serves its own files and all directories. A file of an ended history can only be read and closed. All else fails with
// ESTALE, upon which the kernel looks the path up again if it has one. So nothing that was written to such a file is ever published.
type router struct {
	gofuse.RawFileSystem // refuses what is not implemented
	m                    *Mounted

	lookup, getAttr, open, read, openDir, readDir, readLink, getXAttr, statFS *latency.Histogram
	create, write, flush, fsync, setAttr, mkdir, rename, unlink, rmdir        *latency.Histogram
}

func newRouter(m *Mounted) *router {
	took := &m.took
	return &router{gofuse.NewDefaultRawFileSystem(), m, took.Of("lookup"), took.Of("getattr"), took.Of("open"), took.Of("read"), took.Of("opendir"),
		took.Of("readdir"), took.Of("readlink"), took.Of("getxattr"), took.Of("statfs"),
		took.Of("create"), took.Of("write"), took.Of("flush"), took.Of("fsync"), took.Of("setattr"),
		took.Of("mkdir"), took.Of("rename"), took.Of("unlink"), took.Of("rmdir")}
}

// Latencies yields how long the answers to the kernel took, by operation.
func (m *Mounted) Latencies() iter.Seq2[string, latency.Distribution] { return m.took.All() }

func since(began time.Time, h *latency.Histogram) { h.Observe(time.Since(began)) }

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
	defer since(time.Now(), r.statFS)
	return r.m.view().kernel.StatFs(cancel, header, out)
}

func (r *router) Tmpfile(cancel <-chan struct{}, in *gofuse.CreateIn, out *gofuse.CreateOut) gofuse.Status {
	return r.m.view().kernel.Tmpfile(cancel, in, out)
}

func (r *router) Link(cancel <-chan struct{}, in *gofuse.LinkIn, name string, out *gofuse.EntryOut) gofuse.Status {
	return r.serve(in.Oldnodeid, func(s *fileSystem) gofuse.Status { return s.Link(cancel, in, name, out) })
}

// GetAttr gives the attributes of an ended history's file only to reads, which name their handle. fstat fails: the file that has its path
// now may have the same inode number, and a follower such as tail -F would never open it.
func (r *router) GetAttr(cancel <-chan struct{}, in *gofuse.GetAttrIn, out *gofuse.AttrOut) gofuse.Status {
	defer since(time.Now(), r.getAttr)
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
	defer since(time.Now(), r.read)
	v := r.owner(in.NodeId)
	if v == nil {
		return nil, statusStale
	}
	return v.kernel.Read(cancel, in, buf)
}

// Flush fails for every writer of an ended history, also without new bytes: those that it has published may be lost.
func (r *router) Flush(cancel <-chan struct{}, in *gofuse.FlushIn) gofuse.Status {
	defer since(time.Now(), r.flush)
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
