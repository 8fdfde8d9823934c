package fuse

import (
	"syscall"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// Rename gives a name in one directory to another, over what has that. The two cannot be exchanged.
func (s *fileSystem) Rename(cancel <-chan struct{}, in *gofuse.RenameIn, oldName, newName string) gofuse.Status {
	from, src, errno := s.place(in.NodeId, oldName)
	if errno != 0 {
		return status(errno)
	}
	to, dst, errno := s.place(in.Newdir, newName)
	if errno != 0 {
		return status(errno)
	}
	ctx, stop := s.m.change(cancel, &in.InHeader)
	defer stop()
	defer s.m.changes.files.Renaming(ctx)()
	masters := s.m.changes.fs
	rename, removed := masters.Replace, func() {}
	var err error
	switch in.Flags {
	case 0:
		removed, err = s.keepOpen(ctx, to, newName)
	case unix.RENAME_NOREPLACE:
		rename = masters.Rename
	default:
		return gofuse.EINVAL
	}
	if err == nil {
		err = rename(ctx, src, dst)
	}
	if err != nil && !(repeated(&in.InHeader) && errnoOf(err) == syscall.ENOENT) {
		return status(s.m.failed("rename", src, err))
	}
	removed()
	s.m.nodes.moveName(from.id, oldName, to.id, newName)
	s.m.mark(dst, s.m.trust.tick(), false) // it has another time of change
	from.changed(src)
	to.changed(dst)
	return gofuse.OK
}
