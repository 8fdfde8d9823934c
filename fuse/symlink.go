package fuse

import (
	"context"
	"syscall"

	"goosefs/fuse/names"
	"goosefs/fuse/queue"
	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// Symlink makes a symbolic link.
func (s *fileSystem) Symlink(cancel <-chan struct{}, header *gofuse.InHeader, target, name string, out *gofuse.EntryOut) gofuse.Status {
	dir, errno := s.changeable(header.NodeId, name, header.Pid)
	if errno != 0 {
		return status(errno)
	}
	if _, taken := specialOf(target); taken {
		return gofuse.EPERM
	}
	ctx, stop := s.m.change(cancel, header)
	defer stop()
	if errno, queued := dir.queueNew(header, "symlink", name, 0, out, func(n queue.HeldName, as queue.NewEntry) (names.Entry, error) {
		return s.m.changes.holder.Symlink(ctx, n, target, as)
	}); queued {
		return status(errno)
	}
	return status(dir.makeLink(ctx, "symlink", header, name, target, 0, out))
}

// makeLink makes a symbolic link in directory n, which may stand for a special file with a mode.
func (n node) makeLink(ctx context.Context, op string, header *gofuse.InHeader, name, target string, mode uint32, out *gofuse.EntryOut) syscall.Errno {
	at, err := n.byName(ctx, name, func(ctx context.Context, at string) error {
		return n.m.changes.fs.Symlink(ctx, target, at, client.SymlinkOptions{Mode: mode})
	})
	if err != nil && !(repeated(header) && errnoOf(err) == syscall.EEXIST) {
		return n.refuseChange(op, header.Pid, at, err)
	}
	return n.tellNew(ctx, at, name, header.Caller, mode, out)
}
