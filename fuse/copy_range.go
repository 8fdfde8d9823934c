package fuse

import (
	"errors"
	"math"
	"syscall"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// copyByKernel has the kernel read and write the bytes of one copy. After ENOSYS it would never ask again.
const copyByKernel = gofuse.Status(syscall.EOPNOTSUPP)

// longestRequest is the least that the kernel asks for if a program wants more than its protocol can say.
const longestRequest = 1<<32 - 64<<10

func (r *router) CopyFileRange(cancel <-chan struct{}, in *gofuse.CopyFileRangeIn) (copied uint32, code gofuse.Status) {
	v := r.m.view()
	if !v.serves(in.NodeId) || !v.serves(in.NodeIdOut) {
		return 0, copyByKernel
	}
	defer r.end(r.begin("copy", &in.InHeader, ""))
	if v.locks.lost(in.NodeId, in.FhIn) {
		return 0, gofuse.EIO
	}
	code = v.kernel.changing(in.NodeIdOut, in.FhOut, func() (code gofuse.Status) {
		copied, code = v.kernel.CopyFileRange(cancel, in)
		return code
	})
	return copied, code
}

// CopyFileRange has the source copy a whole file. That stores the target before it is closed. So it is not done for a descriptor that a
// shell has passed on, as in cat A B > FILE, to which more is likely to be written.
func (s *fileSystem) CopyFileRange(cancel <-chan struct{}, in *gofuse.CopyFileRangeIn) (uint32, gofuse.Status) {
	f := s.writer(in.NodeIdOut, in.FhOut)
	if f == nil || in.OffIn != in.OffOut || in.Len > math.MaxUint32 || !s.m.handles.writers.of(in.FhOut).authors.Private(authorCaller{Thread: in.Pid}) {
		return 0, copyByKernel
	}
	ctx, stop := s.m.change(cancel, &in.InHeader)
	defer stop()
	to := node{s.m, in.NodeIdOut}
	switch err := f.CopyFrom(ctx, node{s.m, in.NodeId}.number(), int64(in.OffIn), int64(in.Len), in.Len >= longestRequest); {
	case errors.Is(err, errors.ErrUnsupported):
		return 0, copyByKernel
	case err != nil:
		return 0, status(to.outcome("write", err))
	}
	to.noteChange(in.FhOut, in.Pid, 0)
	return uint32(in.Len), gofuse.OK
}
