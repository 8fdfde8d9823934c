package fuse

import (
	"context"
	"syscall"
	"time"

	"goosefs/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// Unlink removes a file or a link.
func (s *fileSystem) Unlink(cancel <-chan struct{}, header *gofuse.InHeader, name string) gofuse.Status {
	return status(s.remove(cancel, header, name))
}

// Rmdir removes an empty directory.
func (s *fileSystem) Rmdir(cancel <-chan struct{}, header *gofuse.InHeader, name string) gofuse.Status {
	return status(s.remove(cancel, header, name))
}

func (s *fileSystem) remove(cancel <-chan struct{}, header *gofuse.InHeader, name string) syscall.Errno {
	ctx, stop := s.m.change(cancel, header)
	defer stop()
	dir, at, errno := s.place(header.NodeId, name)
	if errno != 0 {
		return errno
	}
	removed, err := s.keepOpen(ctx, dir, name)
	if err == nil {
		err = s.m.changes.masters(ctx).Remove(ctx, at, client.RemoveOptions{Quiet: true})
	}
	if err != nil && !(repeated(header) && errnoOf(err) == syscall.ENOENT) {
		dir.changed(at) // it may be gone, and nothing is pushed about that
		return s.m.failed("remove", at, err)
	}
	removed()
	if known, ok := s.m.nodes.child(dir.id, name); ok {
		s.m.pushes.note(known.node, s.m.trust.tick(), false)
	}
	s.m.nodes.loseName(dir.id, name)
	dir.removed(at, time.Now())
	return 0
}

// keepOpen brings to this host what is left of a file that is open here and is about to lose its name, and its bytes with it. removed is
// to be called when it has lost it.
func (s *fileSystem) keepOpen(ctx context.Context, dir node, name string) (removed func(), err error) {
	known, ok := s.m.nodes.child(dir.id, name)
	n := node{s.m, known.node}
	if !ok || known.kind != syscall.S_IFREG || !n.isOpen() && (n.draft() == nil || !n.draft().IsOpen()) {
		return func() {}, nil
	}
	f := n.draft()
	if f == nil || n.isOpen() {
		info, there := n.version()
		if !there || f == nil && n.hasDescriptor() {
			return func() {}, nil // the worker's file is open
		}
		f = s.m.changes.files.Open(info)
		s.m.inodes.hold(n.id, f)
	}
	return f.Removed, f.Keep(ctx)
}
