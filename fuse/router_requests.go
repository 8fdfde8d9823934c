package fuse

import (
	"syscall"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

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
