package fuse

import (
	"syscall"

	"goosefs/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// Symlink makes a symbolic link.
func (s *fileSystem) Symlink(cancel <-chan struct{}, header *gofuse.InHeader, target, name string, out *gofuse.EntryOut) gofuse.Status {
	dir, at, errno := s.place(header.NodeId, name)
	if errno != 0 {
		return status(errno)
	}
	if _, taken := specialOf(target); taken {
		return gofuse.EPERM
	}
	ctx, stop := s.m.change(cancel, header)
	defer stop()
	if err := s.m.changes.fs.Symlink(ctx, target, at, client.SymlinkOptions{}); err != nil && !(repeated(header) && errnoOf(err) == syscall.EEXIST) {
		return status(s.m.failed("symlink", at, err))
	}
	return status(dir.tellNew(ctx, at, name, header.Caller, 0, out))
}
