package fuse

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// There is no answer to sync and syncfs: Linux asks only virtiofs and fuseblk about them.

// Fsync returns when what was written to the file, by any descriptor, is on disks and there for all, and so are all earlier changes.
func (s *fileSystem) Fsync(cancel <-chan struct{}, in *gofuse.FsyncIn) gofuse.Status {
	if in.Fh&handleWritten != 0 && s.writer(in.NodeId, in.Fh) == nil {
		return gofuse.EIO // what an earlier process had of it is gone
	}
	n := node{s.m, s.m.inodes.identity(s.m.inodes.number(in.NodeId))} // the writers' node: the reader may have an older one
	f := n.draft()
	if f == nil {
		return status(n.outcome("fsync", s.m.makeDurable(cancel, &in.InHeader, n.number())))
	}
	do := f.Sync
	if !f.IsOpen() {
		do = f.Publish
	}
	if err := n.publish(f, do); err != nil {
		return status(n.outcome("write", err))
	}
	return status(n.outcome("fsync", s.m.makeDurable(cancel, &in.InHeader, n.number())))
}

// FsyncDir returns when all changes of names so far are durable.
func (s *fileSystem) FsyncDir(cancel <-chan struct{}, in *gofuse.FsyncIn) gofuse.Status {
	n, number := node{s.m, in.NodeId}, int64(0)
	if last := n.last(); last != nil { // the root's node has another number
		number = last.Info.ID
	}
	return status(n.outcome("fsync", s.m.makeDurable(cancel, &in.InHeader, number)))
}

// makeDurable waits for the queue, and with [Options.FsyncSource] for the source, too.
func (m *view) makeDurable(cancel <-chan struct{}, header *gofuse.InHeader, number int64) error {
	if err := m.changes.sync(number); err != nil || !m.opts.FsyncSource || m.changes == nil {
		return err
	}
	ctx, stop := m.request(cancel, header)
	defer stop()
	return m.changes.awaitStored(ctx, number)
}

// awaitStored returns when the source has a file, or all that is pending below a directory. Changes wait by path, so it waits again if
// that has changed meanwhile.
func (c *changes) awaitStored(ctx context.Context, number int64) error {
	for awaited := ""; ; {
		if c.queues() {
			if _, err := c.queue.Await(ctx, ""); err != nil {
				return err
			}
		}
		switch info, err := c.fs.Find(ctx, number); {
		case errors.Is(err, fs.ErrNotExist) || info.Gone: // no source is to get it
			return nil
		case err != nil || info.Path == awaited:
			return err
		default:
			awaited = info.Path
		}
		if err := c.fs.FlushFirst(ctx, awaited); err != nil {
			return fmt.Errorf("%w: %w", syscall.EIO, err)
		}
	}
}
