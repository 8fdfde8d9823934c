package fuse

import (
	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// There is no answer to sync and syncfs: Linux asks only virtiofs and fuseblk about them.

// Fsync returns when what was written to the file, by any descriptor, is on disks and there for all, and so are all earlier changes.
func (s *fileSystem) Fsync(_ <-chan struct{}, in *gofuse.FsyncIn) gofuse.Status {
	if in.Fh&handleWritten != 0 && s.writer(in.NodeId, in.Fh) == nil {
		return gofuse.EIO // what an earlier process had of it is gone
	}
	n := node{s.m, s.m.inodes.identity(s.m.inodes.number(in.NodeId))} // the writers' node: the reader may have an older one
	f := n.draft()
	if f == nil {
		return status(n.outcome("fsync", s.m.changes.sync(n.number())))
	}
	do := f.Sync
	if !f.IsOpen() {
		do = f.Publish
	}
	if err := n.publish(f, do); err != nil {
		return status(n.outcome("write", err))
	}
	return status(n.outcome("fsync", s.m.changes.sync(n.number())))
}

// FsyncDir returns when all changes of names so far are durable.
func (s *fileSystem) FsyncDir(_ <-chan struct{}, in *gofuse.FsyncIn) gofuse.Status {
	n, number := node{s.m, in.NodeId}, int64(0)
	if last := n.last(); last != nil { // the root's node has another number
		number = last.Info.ID
	}
	return status(n.outcome("fsync", s.m.changes.sync(number)))
}
