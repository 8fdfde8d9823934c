package fuse

import (
	"context"
	"strings"
	"syscall"

	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// SetXAttr has the masters keep an attribute, by its name without "user.".
func (s *fileSystem) SetXAttr(cancel <-chan struct{}, in *gofuse.SetXAttrIn, attr string, data []byte) gofuse.Status {
	if isACL(attr) {
		return s.setACL(cancel, &in.InHeader, attr, data)
	}
	return status(s.changeXattr(cancel, &in.InHeader, attr, func(ctx context.Context, at, name string, info client.Info) error {
		_, there := info.Xattr[name]
		switch {
		case there && in.Flags&unix.XATTR_CREATE != 0 && !repeated(&in.InHeader):
			return syscall.EEXIST
		case !there && in.Flags&unix.XATTR_REPLACE != 0:
			return syscall.ENODATA
		}
		return s.m.changes.fs.SetXattr(ctx, at, map[string][]byte{name: data})
	}))
}

// RemoveXAttr has them forget it.
func (s *fileSystem) RemoveXAttr(cancel <-chan struct{}, header *gofuse.InHeader, attr string) gofuse.Status {
	if isACL(attr) {
		return s.setACL(cancel, header, attr, nil)
	}
	return status(s.changeXattr(cancel, header, attr, func(ctx context.Context, at, name string, info client.Info) error {
		if _, there := info.Xattr[name]; !there && !repeated(header) {
			return syscall.ENODATA
		}
		return s.m.changes.fs.SetXattr(ctx, at, nil, name)
	}))
}

func (s *fileSystem) changeXattr(cancel <-chan struct{}, header *gofuse.InHeader, attr string, do func(ctx context.Context, at, name string, info client.Info) error) syscall.Errno {
	name, users := strings.CutPrefix(attr, userPrefix)
	switch {
	case s.m.changes == nil:
		return syscall.EROFS
	case !users || !s.m.opts.XAttrs:
		return syscall.EOPNOTSUPP
	case strings.HasPrefix(attr, xattrPrefix):
		return syscall.EPERM
	}
	ctx, stop := s.m.change(cancel, header)
	defer stop()
	n := node{s.m, header.NodeId}
	defer n.pin()()
	info, err := n.ask(ctx, header.Pid)
	if err == nil {
		err = n.changeByPath(ctx, func(ctx context.Context, at string) error {
			err := do(ctx, at, name, info)
			s.m.names.Touch(at) // the next stat must show the new status time, and may come before the push
			s.m.pushes.note(n.id, s.m.trust.tick(), false)
			return err
		})
	}
	switch errno := errnoOf(err); errno {
	case 0, syscall.ENODATA, syscall.EEXIST:
		return errno
	default:
		return n.refuse("setxattr", header.Pid, err)
	}
}
