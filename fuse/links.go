package fuse

import (
	"context"
	"errors"
	"path"
	"path/filepath"
	"syscall"
	"time"

	"goosefs/fuse/names"
	"goosefs/fuse/queue"
	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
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
func (n dirNode) makeLink(ctx context.Context, op string, header *gofuse.InHeader, name, target string, mode uint32, out *gofuse.EntryOut) syscall.Errno {
	at, err := n.byName(ctx, name, func(ctx context.Context, at string) error {
		return n.m.changes.fs.Symlink(ctx, target, at, client.SymlinkOptions{Mode: mode})
	})
	if err != nil && !(repeated(header) && errnoOf(err) == syscall.EEXIST) {
		return n.refuseChange(op, header.Pid, at, err)
	}
	return n.tellNew(ctx, at, name, header.Caller, mode, out)
}

// Readlink gives what a link leads to. The kernel follows it: an absolute target is a path of this host, not of the cluster.
func (s *fileSystem) Readlink(cancel <-chan struct{}, header *gofuse.InHeader) ([]byte, gofuse.Status) {
	n := node{s.m, header.NodeId}
	ctx, stop := s.m.request(cancel, header)
	defer stop()
	info, _, err := n.current(ctx)
	if last := n.last(); errnoOf(err) == syscall.ESTALE && last != nil && n.retried(header.Pid) {
		info, err = last.Info, nil
	}
	if err != nil {
		return nil, status(n.refuse("readlink", header.Pid, err))
	}
	return []byte(info.Symlink), gofuse.OK
}

// The masters describe a symbolic link in a folder as what it leads to. A writable mount shows it as a link, so that rm -r and its like
// stop there. A link that leaves the mount's root would dangle. It stays as it is, and the masters refuse removals behind it.

// shownLinkBit is set in the number of such a link. The kernel may know the masters' number as that of a file or directory.
const shownLinkBit = 1 << 62

// showLink returns what a writable mount of a root shows for a followed link. It returns anything else unchanged.
func showLink(info client.Info, root string) client.Info {
	target := info.FollowedLink
	if target == "" {
		return info
	}
	dir := path.Dir(info.Path)
	if path.IsAbs(target) {
		target, _ = filepath.Rel(dir, target) // both are absolute
	}
	if below, err := filepath.Rel(root, dir); err != nil || !filepath.IsLocal(path.Join(below, target)) {
		return info
	}
	info.ID, info.Number = info.ID|shownLinkBit, 0
	info.Dir, info.Symlink, info.Length, info.Blocks = false, target, int64(len(target)), nil
	return info
}

// isShownLink reports whether a node is such a link. Its attributes are those of its target, so they cannot be changed.
func (n node) isShownLink() bool { return n.ino()&shownLinkBit != 0 && n.kind() == syscall.S_IFLNK }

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
