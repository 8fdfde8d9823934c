package fuse

import (
	"cmp"
	"context"
	"syscall"
	"time"

	"goosefs/fuse/names"
	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// GetAttr answers stat.
func (s *fileSystem) GetAttr(cancel <-chan struct{}, in *gofuse.GetAttrIn, out *gofuse.AttrOut) gofuse.Status {
	n := node{s.m, in.NodeId}
	ctx, stop := s.m.request(cancel, &in.InHeader)
	defer stop()
	info, left, err := n.attributes(ctx, in.Flags()&gofuse.FUSE_GETATTR_FH != 0, in.Pid)
	if err != nil {
		return status(n.refuse("stat", in.Pid, err))
	}
	if s.m.deniable(info) != 0 { // see denials.go
		if left = 0; in.Flags()&gofuse.FUSE_GETATTR_FH == 0 && s.m.denies(info, in.Pid, s.m.withoutRequest(info)) {
			return gofuse.EACCES
		}
	}
	if s.m.movedDirs.has(n.id) { // each path through it asks, to check permissions. The kernel does not repeat fstat
		if left = 0; !s.m.handles.hasDir(n) && n.sendBack(in.Pid) != 0 {
			return status(syscall.ESTALE)
		}
	}
	if s.m.opts.Writable {
		s.m.writers.refresh(s.m.opts.WriterGroups)
	}
	if f := n.draft(); f != nil && f.Lags() && s.m.leased() {
		runFor(context.Background(), leaderWait, func() { _ = f.CatchUp(context.Background()) }) // reads and the writer hear of an error
		info = f.Stat(info)
	}
	info, shown := n.showAttributes(info, false, in.Pid)
	if shown {
		n.showWritten(info.Length)
	} else {
		left = 0
	}
	n.fillAttr(info, &out.Attr)
	if info.Gone || n.id != rootIno && info.Links == 0 && n.m.nodes.parent(n.id) == 0 {
		out.Attr.Nlink = 0
	}
	out.SetTimeout(max(left, time.Duration(0)))
	return gofuse.OK
}

// attributes is what a node is, and how long the kernel may believe it.
func (n node) attributes(ctx context.Context, open bool, thread uint32) (client.Info, time.Duration, error) {
	last, left := n.cached()
	switch {
	case left > 0:
		return last.Info, left, nil
	case open || n.isOpen():
		return n.attributesOfOpen(ctx, last)
	case !n.outlivesName(thread):
		return n.current(ctx)
	}
	info, left, err := n.wherever(ctx)
	if err == syscall.ESTALE && last != nil && (n.retried(thread) || n.m.handles.hasDir(n)) {
		info, err = last.Info, nil
		info.Gone = true
	}
	return info, left, err
}

// openAttributesWait is how long the masters get to confirm the known attributes of an open file.
const openAttributesWait = 2 * time.Second

// attributesOfOpen does without the masters if it has to: reads at the end of a file need its attributes, also while no master answers.
func (n node) attributesOfOpen(ctx context.Context, last *names.Entry) (client.Info, time.Duration, error) {
	var err error
	if last == nil || n.m.leased() {
		if last != nil {
			var stop context.CancelFunc
			ctx, stop = context.WithTimeout(ctx, openAttributesWait)
			defer stop()
		}
		info, left, failed := n.wherever(ctx)
		if err = failed; err == nil || ctx.Err() == context.Canceled {
			return info, left, err
		}
	}
	left := min(unconfirmed, n.m.opts.AttrTimeout)
	if f := n.draft(); f != nil && last == nil {
		return f.Info(), left, nil
	}
	if info, known := n.version(); known {
		return info, left, nil
	}
	return client.Info{}, 0, cmp.Or(err, error(syscall.ESTALE))
}
