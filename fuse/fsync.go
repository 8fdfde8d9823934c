package fuse

import (
	"context"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// There is no answer to sync and syncfs: Linux asks only virtiofs and fuseblk about them.

// Fsync returns when what was written to the file, by any descriptor, is on disks and there for all.
func (s *fileSystem) Fsync(_ <-chan struct{}, in *gofuse.FsyncIn) gofuse.Status {
	if in.Fh&handleWritten != 0 && s.writer(in.NodeId, in.Fh) == nil {
		return gofuse.EIO // what an earlier process had of it is gone
	}
	n := node{s.m, s.m.inodes.identity(s.m.inodes.number(in.NodeId))} // the writers' node: the reader may have an older one
	f := n.draft()
	if f == nil {
		return gofuse.OK
	}
	do := f.Sync
	if !f.IsOpen() {
		do = f.Publish
	}
	return status(n.outcome("write", n.publish(f, do)))
}

// FsyncDir returns when the masters have the names of the new files in a directory. Other changes of names are on their disks already.
func (s *fileSystem) FsyncDir(_ <-chan struct{}, in *gofuse.FsyncIn) gofuse.Status {
	if s.m.changes == nil {
		return gofuse.OK
	}
	n := node{s.m, in.NodeId}
	dir, _ := n.version()
	return status(n.outcome("fsync", s.m.changes.files.AnnounceIn(context.Background(), dir.ID)))
}
