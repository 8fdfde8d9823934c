package fuse

import (
	"syscall"

	"goosefs/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// Mkdir makes a directory.
func (s *fileSystem) Mkdir(cancel <-chan struct{}, in *gofuse.MkdirIn, name string, out *gofuse.EntryOut) gofuse.Status {
	dir, at, errno := s.place(in.NodeId, name)
	if errno != 0 {
		return status(errno)
	}
	ctx, stop := change(cancel, &in.InHeader)
	defer stop()
	if err := s.m.changes.fs.Mkdir(ctx, at, client.MkdirOptions{Mode: in.Mode & modeBits}); err != nil && !(repeated(&in.InHeader) && errnoOf(err) == syscall.EEXIST) {
		return status(s.m.failed("mkdir", at, err))
	}
	if errno := dir.tellNew(ctx, at, name, in.Caller, in.Mode&modeBits, out); errno != 0 {
		return status(errno)
	}
	// Until a directory is listed, the masters ask the under file system twice for each name that is made in it.
	node{s.m, out.NodeId}.listNames(autoListEntries)
	return gofuse.OK
}
