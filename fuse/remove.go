package fuse

import (
	"context"
	"syscall"
	"time"

	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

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
func (n node) queueRemoval(ctx context.Context, header *gofuse.InHeader, name string) (errno syscall.Errno, queued bool) {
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
func (n node) unlink(name string) {
	if known, ok := n.m.nodes.child(n.id, name); ok {
		n.m.pushes.note(known.node, n.m.trust.tick(), false)
	}
	n.m.nodes.loseName(n.id, name)
}

// losingName is called before a name is removed or replaced, so that programs here that have the file open can go on. done follows when the
// call is over, and what is known of the name has been forgotten.
func (s *fileSystem) losingName(ctx context.Context, dir node, name string) (call context.Context, done func(lost bool)) {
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
