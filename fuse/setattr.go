package fuse

import (
	"context"
	"syscall"
	"time"

	"goosefs/client"
	"goosefs/draft"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// SetAttr changes length, mode, owner and times.
func (s *fileSystem) SetAttr(cancel <-chan struct{}, in *gofuse.SetAttrIn, out *gofuse.AttrOut) gofuse.Status {
	if s.m.changes == nil {
		return gofuse.EROFS
	}
	ctx, stop := change(cancel, &in.InHeader)
	defer stop()
	n := node{s.m, in.NodeId}
	if size, ok := in.GetSize(); ok {
		if errno := s.truncate(ctx, n, in, int64(size)); errno != 0 {
			return status(errno)
		}
	}
	at, f, asked := n.path(), n.draft(), s.m.trust.now()
	info, left, err := n.current(ctx)
	if err != nil && f == nil {
		return status(s.m.failed("setattr", at, err))
	}
	if err != nil { // it is open, and has no name any more
		info, left = f.Info(), 0
	}
	before := info
	change, wanted := s.m.attributes(&info, in, f)
	if f != nil && f.IsOpen() && isSo(change, before) && isSo(change, f.Published()) {
		wanted = false // tar and cp -p give each new file the owner and mode that it has
	}
	if wanted && at != "" {
		if err := s.m.changes.masters(ctx).SetAttributes(ctx, at, change); err != nil {
			return status(s.m.failed("setattr", at, err))
		}
		s.m.dirs.forget(at)
		s.m.pushes.note(n.id, s.m.trust.tick(), false) // only the masters know the time of the change
		info.Changed, left = time.Now(), 0
	}
	if f != nil {
		now := f.Info()
		info.Length, info.Modified = now.Length, now.Modified
	}
	n.learn(info, asked, time.Now())
	n.fillAttr(info, &out.Attr)
	out.SetTimeout(max(left, time.Duration(0)))
	return gofuse.OK
}

// isSo says whether a change would leave a file as it is.
func isSo(c client.Attributes, info client.Info) bool {
	return c.Modified == nil && c.Accessed == nil && (c.Mode == nil || *c.Mode == info.Mode) &&
		(c.Owner == nil || *c.Owner == info.Owner) && (c.Group == nil || *c.Group == info.Group)
}

// truncate sets the length of a file, which may not be open.
func (s *fileSystem) truncate(ctx context.Context, n node, in *gofuse.SetAttrIn, size int64) syscall.Errno {
	var f *draft.File
	if fh, ok := in.GetFh(); ok {
		f = s.writer(n.id, fh)
	}
	if f != nil {
		return n.resize(f, size)
	}
	info, _, err := n.current(ctx)
	if err != nil {
		return s.m.failed("truncate", n.path(), err)
	}
	f = s.m.changes.files.Open(info)
	defer f.Close()
	if errno := n.resize(f, size); errno != 0 {
		return errno
	}
	if err := f.Publish(ctx, n.path()); err != nil {
		return s.m.failed("truncate", n.path(), err)
	}
	return 0
}

// attributes are what the masters are to change, if anything. info is changed too.
func (m *Mounted) attributes(info *client.Info, in *gofuse.SetAttrIn, f *draft.File) (change client.Attributes, wanted bool) {
	if mode, ok := in.GetMode(); ok {
		mode &= modeBits
		info.Mode, change.Mode, wanted = mode, &mode, true
	}
	if uid, ok := in.GetUID(); ok {
		owner, _ := m.owners.names(uid, 0)
		info.Owner, change.Owner, wanted = owner, &owner, true
	}
	if gid, ok := in.GetGID(); ok {
		_, group := m.owners.names(0, gid)
		info.Group, change.Group, wanted = group, &group, true
	}
	if t, ok := in.GetMTime(); ok {
		t = t.Truncate(time.Millisecond) // as the masters know it
		info.Modified = t
		if f == nil || !f.SetTime(t) {
			change.Modified, wanted = &t, true
		}
	}
	if t, ok := in.GetATime(); ok && (wanted || f == nil || in.Valid&gofuse.FATTR_MTIME == 0) {
		t = t.Truncate(time.Millisecond)
		info.Accessed, change.Accessed, wanted = t, &t, true
	}
	return change, wanted
}
