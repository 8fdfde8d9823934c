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
