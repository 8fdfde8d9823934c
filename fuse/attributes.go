package fuse

import (
	"cmp"
	"context"
	"math/bits"
	"syscall"
	"time"

	"goosefs/fuse/draft"
	"goosefs/fuse/names"
	"goosefs/fuse/queue"
	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

const (
	rootIno = 1
	// Programs size their buffers by st_blksize, and fill them after each seek. An empty file is about to be written.
	preferredIO   = 1 << 20
	preferredRead = 128 << 10
	modeBits      = 0o7777
)

// inoOf is the inode number of a file or directory: its number. Numbers that mean something else to the kernel or to
// go-fuse (0, the root's, all ones), which the masters do not give to files, are moved out of the way.
func inoOf(info client.Info) uint64 {
	ino := uint64(info.FileNumber())
	if ino <= rootIno || ino == ^uint64(0) {
		return 1<<62 | ino&0xff
	}
	return ino
}

// typeOf is the kind of inode, in the bits of a mode.
func typeOf(info client.Info) uint32 {
	switch {
	case info.Dir:
		return syscall.S_IFDIR
	case info.Symlink != "":
		if s, ok := specialOf(info.Symlink); ok {
			return s.kind
		}
		return syscall.S_IFLNK
	}
	return syscall.S_IFREG
}

// fillAttr puts what is known of a node into the kernel's words.
func (n node) fillAttr(info client.Info, out *gofuse.Attr) {
	out.Ino = n.ino()
	out.Mode = typeOf(info) | n.m.modeOf(info)&modeBits&^n.m.opts.Umask
	if info.Symlink != "" {
		if s, ok := specialOf(info.Symlink); ok {
			out.Rdev, info.Length = s.device, 0
		} else {
			out.Mode = syscall.S_IFLNK | 0o777 // as everywhere: nobody looks at it
		}
	}
	out.Nlink = uint32(max(1, info.Links)) // of a directory, 2 would say that it has no directories in it, and 1 says nothing
	if !info.Dir {
		out.Size = uint64(max(info.Length, 0))
	}
	out.Blocks = (out.Size + 511) / 512
	if out.Blksize = blksize(info.BlockSize); out.Size > 0 {
		out.Blksize = min(out.Blksize, preferredRead)
	}
	out.Uid, out.Gid = n.m.owners.ids(info.Owner, info.Group)
	out.Mode, out.Gid = n.m.writers.show(out.Mode, out.Gid)
	modified := orEpoch(info.Modified)
	accessed := info.Accessed
	if accessed.IsZero() {
		accessed = modified
	}
	changed := orEpoch(info.StatusTime())
	out.SetTimes(&accessed, &modified, &changed)
}

// blksize is 1 MiB, or less if blocks are smaller; a power of two, as the kernel keeps only its logarithm.
func blksize(block int64) uint32 {
	if block <= 0 || block >= preferredIO {
		return preferredIO
	}
	return uint32(max(1<<(bits.Len64(uint64(block))-1), 4096))
}

// orEpoch avoids that an unknown time shows as the year 1.
func orEpoch(t time.Time) time.Time {
	if t.IsZero() {
		return time.Unix(0, 0)
	}
	return t
}

// GetAttr answers stat.
func (s *fileSystem) GetAttr(cancel <-chan struct{}, in *gofuse.GetAttrIn, out *gofuse.AttrOut) gofuse.Status {
	n := node{s.m, in.NodeId}
	ctx, stop := s.m.request(cancel, &in.InHeader)
	defer stop()
	info, left, err := n.attributes(ctx, in.Flags()&gofuse.FUSE_GETATTR_FH != 0, in.Pid)
	if err != nil {
		return status(n.refuse("stat", in.Pid, err))
	}
	if s.m.deniable(info) != 0 { // see acl.go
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

// SetAttr changes length, mode, owner and times.
func (s *fileSystem) SetAttr(cancel <-chan struct{}, in *gofuse.SetAttrIn, out *gofuse.AttrOut) gofuse.Status {
	if s.m.changes == nil {
		return gofuse.EROFS
	}
	if s.m.owners.hides(in) {
		return gofuse.EPERM
	}
	ctx, stop := s.m.change(cancel, &in.InHeader)
	defer stop()
	n := node{s.m, in.NodeId}
	defer n.pin()()
	n.opened().appendsEnded()
	if size, ok := in.GetSize(); ok {
		if _, open := in.GetFh(); !open && n.sendBack(in.Pid) != 0 {
			return status(syscall.ESTALE)
		}
		if errno := s.truncate(ctx, n, in, int64(size)); errno != 0 {
			return status(errno)
		}
	}
	if t, ok := in.GetMTime(); ok && t.UnixMilli() == 0 { // which new bytes cannot bring along: there it means no time
		if err := n.share(); err != nil {
			return status(s.m.failed("setattr", n.path(), err))
		}
	}
	f, asked, ask := n.draft(), s.m.trust.now(), n.current
	if n.outlivesName(in.Pid) {
		ask = n.wherever
	}
	info, left, err := ask(ctx)
	at := n.path()
	if err != nil && (f == nil || !f.IsOpen()) {
		return status(n.refuse("setattr", in.Pid, err))
	}
	if err != nil { // it is open, and has no name any more
		info, left, at = f.Info(), 0, ""
	}
	before := info
	change, wanted := s.m.attributes(&info, in, f)
	var after *names.Entry
	switch {
	case !wanted || at == "":
	case isSo(change, before) && (info.Dir && s.m.changes.fills(at) || f != nil && f.IsOpen() && isSo(change, f.Published())):
		// tar and cp -p give all that is new the owner and mode that it has
	default:
		if after, err = n.setAttributes(ctx, change); err != nil {
			return status(n.refuse("setattr", in.Pid, err))
		}
		info.Stamp(time.Now())
		left = 0
	}
	if after != nil {
		info, asked, left = after.Info, after.Asked, remaining(s.m.opts.AttrTimeout, 0, pushed(after.Info))
	} else if f != nil {
		now := f.Info()
		info.Length, info.Modified, info.Changed = now.Length, now.Modified, f.Stat(info).Changed
	}
	s.m.retries.end(in.Pid)
	n.learn(info, asked, time.Now())
	n.fillAttr(info, &out.Attr)
	if info.Gone {
		out.Attr.Nlink = 0
	}
	if s.m.deniable(info) != 0 {
		left = 0
	}
	out.SetTimeout(max(left, time.Duration(0)))
	return gofuse.OK
}

// setAttributes has the masters change attributes, and voids what was known of them. It returns what the node is afterwards, or nil
// if that has to be asked.
func (n node) setAttributes(ctx context.Context, change client.Attributes) (after *names.Entry, err error) {
	if n.isShownLink() {
		return nil, nil
	}
	if after, err := n.queueAttributes(ctx, change); err != queue.ErrNotQueued {
		return after, err
	}
	err = n.changeByPath(ctx, func(ctx context.Context, at string) error {
		asked := n.m.trust.now()
		e, err := n.m.changeAttributes(ctx, at, change)
		if e.Info.ID != 0 && inoOf(e.Info) == n.ino() && asked >= n.forgotten() {
			after = &e
		}
		n.m.pushes.note(n.id, e.Asked, false)
		return err
	})
	return after, err
}

// queueAttributes is [node.setAttributes] through the queue.
func (n node) queueAttributes(ctx context.Context, change client.Attributes) (*names.Entry, error) {
	known, _ := n.m.nodes.get(n.id)
	if known.dir == 0 {
		return nil, queue.ErrNotQueued
	}
	at, ok := n.m.dir(known.dir).queueable(nil, known.name)
	if !ok {
		return nil, queue.ErrNotQueued
	}
	e, err := n.m.changes.holder.SetAttributes(ctx, at, n.number(), change)
	if err == queue.ErrNotQueued {
		return nil, err
	}
	n.m.pushes.note(n.id, e.Asked, false)
	if err != nil || e.Info.ID == 0 {
		return nil, err
	}
	e.Info = n.withDraft(e.Info)
	return &e, nil
}

// changeAttributes has the masters change those of a path, without a push to this mount. The entry that it returns has a new moment, before
// which the caller voids what it knows of the file. Its Info is what the file is at that moment, or zero if that has to be asked.
func (m *view) changeAttributes(ctx context.Context, at string, change client.Attributes) (names.Entry, error) {
	asked, question := m.trust.now(), m.names.Ask(at)
	defer question.End()
	change.Quiet = true
	info, err := m.changes.fs.ChangeAttributes(ctx, at, change)
	e := names.Entry{Date: names.Date{Asked: m.trust.tick(), Learned: time.Now()}} // a push that the question has not seen will be later
	alone := question.Touched() && m.trust.confirmed(asked)
	if alone && info.ID != 0 && !info.MountPoint && info.FollowedLink == "" { // the tree shows the last two otherwise
		e.Info = m.shown(info)
	}
	return e, err
}

// isSo says whether a change would leave a file as it is.
func isSo(c client.Attributes, info client.Info) bool {
	return c.Modified == nil && c.Accessed == nil && (c.Mode == nil || *c.Mode == info.Mode) &&
		(c.Owner == nil || *c.Owner == info.Owner) && (c.Group == nil || *c.Group == info.Group)
}

// truncate sets the length of a file, which may not be open.
func (s *fileSystem) truncate(ctx context.Context, n node, in *gofuse.SetAttrIn, size int64) syscall.Errno {
	var f *draft.File
	if fh, ok := in.GetFh(); ok {
		f = s.writer(n.id, fh)
	}
	if f != nil {
		n.with(f).refreshLength(ctx)
		n.noteChange(in.Fh, in.Pid, in.LockOwner)
		if errno := n.with(f).resize(size, f.Truncate); errno != 0 {
			return errno
		}
		return n.outcome("truncate", f.ShareCut(context.Background()))
	}
	info, err := n.enterAsWriter(ctx, &gofuse.OpenIn{InHeader: in.InHeader})
	if err != nil {
		return n.refuse("truncate", in.Pid, err)
	}
	defer n.release()
	f = s.m.changes.files.Open(*info)
	defer f.Close()
	if errno := n.with(f).resize(size, f.Truncate); errno != 0 {
		return errno
	}
	if err := f.Publish(ctx, n.path()); err != nil {
		return n.refuse("truncate", in.Pid, err)
	}
	return 0
}

// attributes are what the masters are to change, if anything. info is changed too.
func (m *view) attributes(info *client.Info, in *gofuse.SetAttrIn, f *draft.File) (change client.Attributes, wanted bool) {
	if mode, ok := in.GetMode(); ok {
		mode &= modeBits
		info.Mode, change.Mode, wanted = mode, &mode, true
	} else if mode := withoutPrivileges(info.Mode); mode != info.Mode && !info.Dir && dropsPrivileges(in) {
		info.Mode, change.Mode, wanted = mode, &mode, true
	}
	if uid, ok := in.GetUID(); ok {
		owner, _ := m.owners.names(uid, 0)
		info.Owner, change.Owner, wanted = owner, &owner, true
	}
	if gid, ok := in.GetGID(); ok {
		_, group := m.owners.names(0, gid)
		info.Group, change.Group, wanted = group, &group, true
	}
	if t, ok := in.GetMTime(); ok {
		info.Modified = t
		if f == nil || !f.SetTime(t) {
			change.Modified, wanted = &t, true
		}
	}
	if t, ok := in.GetATime(); ok && (wanted || f == nil || in.Valid&gofuse.FATTR_MTIME == 0) {
		info.Accessed, change.Accessed, wanted = t, &t, true
	}
	return change, wanted
}
