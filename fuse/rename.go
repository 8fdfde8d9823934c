package fuse

import (
	"context"
	"path"
	"syscall"
	"time"

	"goosefs/fuse/names"
	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// Rename gives a name in one directory to another, over what has that. The two cannot be exchanged.
func (s *fileSystem) Rename(cancel <-chan struct{}, in *gofuse.RenameIn, oldName, newName string) gofuse.Status {
	to := s.m.dir(in.Newdir)
	from, errno := s.changeable(in.NodeId, oldName, in.Pid)
	if errno == 0 {
		_, errno = s.changeable(in.Newdir, newName, in.Pid)
	}
	if errno == syscall.ESTALE { // the second try must pass on both sides
		for _, dir := range append(from.movedAbove(), to.movedAbove()...) {
			s.m.retries.found(in.Pid, dir, false)
		}
	}
	if errno == 0 {
		errno = to.admit(cancel, &in.InHeader, unix.W_OK)
	}
	if errno != 0 {
		return status(errno)
	}
	if in.Flags != 0 && in.Flags != unix.RENAME_NOREPLACE {
		return gofuse.EINVAL
	}
	ctx, stop := s.m.change(cancel, &in.InHeader)
	defer stop()
	replace, lost, done := in.Flags == 0, false, func(bool) {}
	defer func() { done(lost) }()
	if replace {
		ctx, done = s.losingName(ctx, to, newName)
	}
	moved, _ := s.m.nodes.child(from.id, oldName)
	defer s.m.renames.begin(moved.node)()
	if errno, queued := from.queueRename(ctx, &in.InHeader, oldName, to, newName, replace); queued {
		lost = errno == 0
		return status(errno)
	}
	asked, info := s.m.trust.now(), client.Info{}
	var src, dst string
	err := s.m.byPaths(ctx, []node{from.node, to.node}, func(ctx context.Context, dirs []string) error {
		src, dst = names.Child(dirs[0], oldName), names.Child(dirs[1], newName)
		if err := s.m.subscribe(ctx, dirs...); err != nil {
			return err
		}
		s.m.aboutToChange(ctx, src, dst)
		return from.removing(src, func() (err error) {
			info, err = s.m.changes.rename(ctx, src, dst, replace, moved.kind == syscall.S_IFREG)
			return err
		})
	})
	if err != nil && !(repeated(&in.InHeader) && errnoOf(err) == syscall.ENOENT) {
		if moved.kind == syscall.S_IFREG && src != "" {
			s.m.mayHaveChanged(src, dst)
		}
		return status(from.again(in.Pid, s.m.failed("rename", src, err), err == syscall.ESTALE))
	}
	lost = true
	if moved.kind == syscall.S_IFDIR {
		s.m.awaitSource(ctx, dst)
	}
	s.m.names.Invalidate(dst)
	from.moveName(moved.node, oldName, to, newName)
	if !to.learnRenamed(node{s.m, moved.node}, info, asked) {
		s.m.mark(dst, s.m.trust.tick(), false) // it has another time of change
		from.changed(src)
		to.changed(dst)
		return gofuse.OK
	}
	from.removed(src, info.Changed)
	to.removed(dst, info.Changed)
	return gofuse.OK
}

// queueRename moves a name of directory n through the queue, and reports whether that has taken the change.
func (n dirNode) queueRename(ctx context.Context, header *gofuse.InHeader, oldName string, to dirNode, newName string, replace bool) (errno syscall.Errno, queued bool) {
	known, _ := n.m.nodes.child(n.id, oldName)
	moved := node{n.m, known.node}
	replaced, closed := to.closedChild(newName)
	src, ok := n.queueable(header, oldName)
	if !ok || known.node == 0 || !closed || replaced != 0 && !replace {
		return 0, false
	}
	dst, ok := to.queueable(header, newName)
	if !ok {
		return 0, false
	}
	settled := n.m.changes.outdating.ended.Load()
	e, err := n.m.changes.holder.Rename(ctx, src, dst, moved.number(), replaced)
	if err != nil {
		return n.refuseQueued("rename", header.Pid, err, src, dst)
	}
	n.moveName(moved.id, oldName, to, newName)
	if n.m.changes.outdating.begun.Load() != settled { // the table may have been told of a new version by its old path
		n.m.names.Invalidate(dst.Path())
	}
	n.m.pushes.note(moved.id, e.Asked, false)
	if e.Info.ID != 0 {
		to.learnRenamed(moved, moved.withDraft(e.Info), e.Asked)
	}
	n.removedInTable(e.Info.Changed)
	to.removedInTable(e.Info.Changed)
	return 0, true
}

// moveName notes that this mount has moved a node from a name in directory n to another one.
func (n dirNode) moveName(moved uint64, oldName string, to dirNode, newName string) {
	if replaced, ok := n.m.nodes.child(to.id, newName); ok && replaced.node != moved {
		n.m.pushes.note(replaced.node, n.m.trust.tick(), false)
	}
	n.m.nodes.moveName(moved, n.id, oldName, to.id, newName)
}

// rename has the masters rename. Of a file they tell what it is now, and push nothing to this mount.
func (c *changes) rename(ctx context.Context, src, dst string, replace, file bool) (client.Info, error) {
	switch {
	case file:
		info, err := c.fs.RenameFile(ctx, src, dst, replace)
		return c.shown(info), err
	case replace:
		return client.Info{}, c.fs.Replace(ctx, src, dst)
	}
	return client.Info{}, c.fs.Rename(ctx, src, dst)
}

// learnRenamed takes note of what a file is that this mount has renamed into directory n. It is false if info is not about that file.
func (n dirNode) learnRenamed(file node, info client.Info, asked moment) bool {
	if info.ID == 0 || info.Changed.IsZero() || inoOf(info) != file.ino() {
		return false
	}
	file.learn(info, asked, time.Now())
	if at := n.m.pushes.of(n.id).entries(); asked < at {
		n.m.pushes.note(file.id, at, false) // it was not there to be told when something in this directory changed
	}
	return true
}

// mayHaveChanged stands in for the push that the masters leave out, after a rename that has failed and may have happened.
func (m *view) mayHaveChanged(src, dst string) {
	m.invalidator.forget([]string{src, path.Dir(src), dst, path.Dir(dst)}, nil, false)
}

// remove removes a file, a link or an empty directory.
func (s *fileSystem) remove(cancel <-chan struct{}, header *gofuse.InHeader, name string) syscall.Errno {
	ctx, stop := s.m.change(cancel, header)
	defer stop()
	dir, errno := s.changeable(header.NodeId, name, header.Pid)
	if errno != 0 {
		return errno
	}
	ctx, done := s.losingName(ctx, dir, name)
	lost := false
	defer func() { done(lost) }()
	if errno, queued := dir.queueRemoval(ctx, header, name); queued {
		lost = errno == 0
		return errno
	}
	when := time.Now()
	at, err := dir.byName(ctx, name, func(ctx context.Context, at string) error {
		return dir.removing(at, func() (err error) {
			when, err = s.m.changes.fs.RemoveTimed(ctx, at, client.RemoveOptions{Quiet: true})
			if repeated(header) && errnoOf(err) == syscall.ENOENT {
				return nil
			}
			return err
		})
	})
	if err != nil {
		return dir.refuseChange("remove", header.Pid, at, err)
	}
	lost = true
	dir.unlink(name)
	dir.removed(at, when)
	return 0
}

// queueRemoval removes a name in directory n through the queue, and reports whether that has taken the change.
func (n dirNode) queueRemoval(ctx context.Context, header *gofuse.InHeader, name string) (errno syscall.Errno, queued bool) {
	number, closed := n.closedChild(name)
	at, ok := n.queueable(header, name)
	if !ok || number == 0 || !closed {
		return 0, false
	}
	when, err := n.m.changes.holder.Remove(ctx, at, number)
	if err != nil {
		return n.refuseQueued("remove", header.Pid, err, at)
	}
	n.unlink(name)
	n.removedInTable(when)
	return 0, true
}

// unlink notes that this mount has removed a name in directory n.
func (n dirNode) unlink(name string) {
	if known, ok := n.m.nodes.child(n.id, name); ok {
		n.m.pushes.note(known.node, n.m.trust.tick(), false)
	}
	n.m.nodes.loseName(n.id, name)
}

// losingName is called before a name is removed or replaced, so that programs here that have the file open can go on. done follows when the
// call is over, and what is known of the name has been forgotten.
func (s *fileSystem) losingName(ctx context.Context, dir dirNode, name string) (call context.Context, done func(lost bool)) {
	known, ok := s.m.nodes.child(dir.id, name)
	n := node{s.m, known.node}
	if !ok || known.kind != syscall.S_IFREG {
		return ctx, func(bool) {}
	}
	if n.isOpen() && !s.m.session.Leased() {
		s.m.session.Sync(ctx) // it may have just begun
	}
	call, lift := s.m.session.Doom(ctx, n.number())
	return call, func(lost bool) {
		if lift(); lost && n.draft() != nil && n.draft().IsOpen() {
			_, _ = n.locate(ctx) // or its next publication tells whether it has another name
		}
	}
}
