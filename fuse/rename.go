package fuse

import (
	"context"
	"path"
	"syscall"
	"time"

	"goosefs/client"
	"goosefs/fuse/internal/names"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// Rename gives a name in one directory to another, over what has that. The two cannot be exchanged.
func (s *fileSystem) Rename(cancel <-chan struct{}, in *gofuse.RenameIn, oldName, newName string) gofuse.Status {
	to := node{s.m, in.Newdir}
	from, errno := s.changeable(in.NodeId, oldName, in.Pid)
	if errno == 0 {
		_, errno = s.changeable(in.Newdir, newName, in.Pid)
	}
	if errno == syscall.ESTALE { // the second try must pass on both sides
		for _, dir := range append(from.movedAbove(), to.movedAbove()...) {
			s.m.retries.found(in.Pid, dir, false)
		}
	}
	if errno != 0 {
		return status(errno)
	}
	if in.Flags != 0 && in.Flags != unix.RENAME_NOREPLACE {
		return gofuse.EINVAL
	}
	ctx, stop := s.m.change(cancel, &in.InHeader)
	defer stop()
	defer s.m.changes.files.Renaming(ctx)()
	replace, lost, done := in.Flags == 0, false, func(bool) {}
	defer func() { done(lost) }()
	var err error
	if replace {
		ctx, done, err = s.losingName(ctx, to, newName)
	}
	moved, _ := s.m.nodes.child(from.id, oldName)
	defer s.m.renames.begin(moved.node)()
	asked, info := s.m.trust.now(), client.Info{}
	var src, dst string
	if err == nil {
		err = s.m.byPaths(ctx, []node{from, to}, func(ctx context.Context, dirs []string) error {
			src, dst = names.Child(dirs[0], oldName), names.Child(dirs[1], newName)
			if err := s.m.subscribe(ctx, dirs...); err != nil {
				return err
			}
			return from.removing(src, func() (err error) {
				info, err = s.m.changes.rename(ctx, src, dst, replace, moved.kind == syscall.S_IFREG)
				return err
			})
		})
	}
	if err != nil && !(repeated(&in.InHeader) && errnoOf(err) == syscall.ENOENT) {
		if moved.kind == syscall.S_IFREG && src != "" {
			s.m.mayHaveChanged(src, dst)
		}
		return status(from.again(in.Pid, s.m.failed("rename", src, err), err == syscall.ESTALE))
	}
	lost = true
	s.m.names.Invalidate(dst)
	if replaced, ok := s.m.nodes.child(to.id, newName); ok && replaced.node != moved.node {
		s.m.pushes.note(replaced.node, s.m.trust.tick(), false)
	}
	s.m.nodes.moveName(moved.node, from.id, oldName, to.id, newName)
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
func (n node) learnRenamed(file node, info client.Info, asked moment) bool {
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
