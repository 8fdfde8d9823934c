package fuse

import (
	"context"
	"errors"
	"syscall"
	"time"

	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// Link gives a file another name. The under file system gets a copy of it.
func (s *fileSystem) Link(cancel <-chan struct{}, in *gofuse.LinkIn, name string, out *gofuse.EntryOut) gofuse.Status {
	dir, errno := s.changeable(in.NodeId, name, in.Pid)
	if errno == 0 {
		errno = dir.admit(cancel, &in.InHeader, unix.W_OK)
	}
	if errno != 0 {
		return status(errno)
	}
	ctx, stop := s.m.change(cancel, &in.InHeader)
	defer stop()
	n := node{s.m, in.Oldnodeid}
	if last := n.last(); last != nil && n.isShownLink() {
		return s.Symlink(cancel, &in.InHeader, last.Info.Symlink, name, out)
	}
	if err := n.share(); err != nil {
		return status(s.m.failed("link", n.path(), err))
	}
	asked := s.m.trust.now()
	var info client.Info
	at, err := dir.byName(ctx, name, func(ctx context.Context, at string) (err error) {
		info, err = s.m.changes.files.Link(ctx, n.number(), at)
		return err
	})
	if errnoOf(err) == syscall.EEXIST && repeated(&in.InHeader) {
		info, err = s.m.changes.fs.Stat(ctx, at, client.StatOptions{})
	}
	switch {
	case errors.Is(err, syscall.EIDRM):
		return gofuse.ENOENT
	case err != nil:
		return status(dir.refuseChange("link", in.Pid, at, err))
	}
	dir.changed(at)
	s.m.pushes.note(n.id, s.m.trust.tick(), false)
	if old := n.path(); old != "" {
		s.m.names.Invalidate(old)
	}
	return status(dir.tell(s.m.shown(info), name, asked, time.Now(), out))
}
