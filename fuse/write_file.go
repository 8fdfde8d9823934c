package fuse

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"syscall"
	"time"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/internal/host"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// draftNode is a node with the draft that has what this mount writes to it. Its methods keep the kernel, the quota and the other hosts in
// step with a change of that draft.
type draftNode struct {
	node
	f *draft.File
}

func (n node) with(f *draft.File) draftNode { return draftNode{n, f} }

// openForWriting opens a file that is there. One that the kernel reads by itself gets another inode: an inode is open one way only.
func (s *fileSystem) openForWriting(ctx context.Context, in *gofuse.OpenIn, out *gofuse.OpenOut) syscall.Errno {
	if s.m.changes == nil {
		return syscall.EROFS
	}
	n := node{s.m, in.NodeId}
	if errno := n.sendBack(in.Pid); errno != 0 {
		return errno
	}
	if n.needsLookup(in.Pid) {
		return n.refuse("open", in.Pid, syscall.ESTALE)
	}
	if err := s.m.changes.trusted.check(ctx, n); err != nil {
		return n.refuse("open", in.Pid, err)
	}
	info, err := n.enterAsWriter(ctx, in)
	if err != nil {
		return n.refuse("open", in.Pid, err)
	}
	f := s.openDraft(*info, in.Unique)
	if err = n.with(f).prepareWriter(ctx, in); err != nil {
		f.Close()
		n.release()
		return n.refuse("open", in.Pid, err)
	}
	s.m.retries.end(in.Pid)
	s.openWriter(n, f, in.Flags, in.Pid, out)
	return 0
}

func (n draftNode) prepareWriter(ctx context.Context, in *gofuse.OpenIn) error {
	if n.givenUp() { // which it may be only now that it has a draft
		return syscall.ESTALE
	}
	n.refreshDraft(ctx) // a change that came just before there was a draft has not reached it
	if in.Flags&syscall.O_TRUNC == 0 {
		return nil
	}
	if in.Mode&gofuse.OPEN_KILL_SUIDGID != 0 {
		if err := n.dropPrivileges(&in.InHeader); err != nil {
			return err
		}
	}
	n.noteChange(0, in.Pid, 0)
	n.opened().appendsEnded()
	empty := n.f.Info().Length == 0
	err := n.f.Truncate(0)
	if err == nil && empty {
		n.touchEmpty(ctx)
	}
	return err
}

// refreshDraft has a draft observe the latest version, if the masters answer. Otherwise its next publication does.
func (n draftNode) refreshDraft(ctx context.Context) {
	if !n.certain() {
		_, _ = n.locate(ctx)
	}
	if last := n.lastEntry(); last != nil && last.Info.Revision > n.f.Published().Revision {
		n.f.Observe(last.Info)
	}
}

// refreshLength is called before a change whose effect depends on the length of an open file. Another host's write may have returned
// while this mount was still following it, see [settleWait].
func (n draftNode) refreshLength(ctx context.Context) {
	if last := n.lastEntry(); n.m.leased() && (last == nil || last.Asked < n.forgotten()) {
		n.refreshDraft(ctx)
	}
}

// touchEmpty gives the present time to a file that was empty before it was truncated. That makes no new version of it. Masters that
// enforce permissions let only the owner do it.
func (n draftNode) touchEmpty(ctx context.Context) {
	now := time.Now()
	if n.f.SetTime(now) {
		return
	}
	if _, err := n.setAttributes(ctx, client.Attributes{Modified: &now}); err != nil {
		n.m.log.Debug("cannot set the time of an empty file", "path", n.path(), "err", err)
	}
}

// openDraft opens a file for a request, once: an earlier process may have done so, and died before it answered.
func (s *fileSystem) openDraft(info client.Info, request uint64) *draft.File {
	if s.m.kept.carriedOut(request) {
		if f := s.m.changes.files.Number(info.FileNumber()); f != nil {
			return f
		}
	}
	f := s.m.changes.files.Open(info)
	s.m.kept.carryOut(request)
	return f
}

// writer gives a file that is open for writing, whichever process of the mount opened it; nil: it is not, or what that process had of it
// is gone.
func (s *fileSystem) writer(id, fh uint64) *draft.File {
	if f := s.m.handles.writers.of(fh).file; f != nil || fh&handleWritten == 0 || fh>>handleProcess == s.m.handles.process {
		return f
	}
	if f := (node{s.m, id}).draft(); f != nil && f.Resumed() {
		return f
	}
	return nil
}

// openWriter answers an open for writing. A stream, which only writes a file from its start, bypasses the kernel's pages: the cache keeps
// its bytes. Of a program in a pod, only such direct writes say who makes them.
func (s *fileSystem) openWriter(n node, f *draft.File, flags, thread uint32, out *gofuse.OpenOut) {
	n.with(f).noteMappable(flags)
	s.m.stats.opens.Add(1)
	s.m.stats.openNow.Add(1)
	out.OpenFlags = gofuse.FOPEN_KEEP_CACHE // see [node.show]
	stream := flags&syscall.O_ACCMODE == syscall.O_WRONLY && f.Info().Length == 0
	if stream {
		s.m.openNodes.noteStream(n.id)
	}
	direct := stream || s.m.opts.DirectIO || bypassesPages(flags, s.m.kept.offer().Has(host.DirectMmap))
	if direct {
		out.OpenFlags |= gofuse.FOPEN_DIRECT_IO
	}
	if out.Fh = s.m.handles.addWriter(f, direct); thread != 0 {
		s.m.handles.writers.of(out.Fh).authors.Open(authorCaller{Thread: thread})
	}
}

// bypassesPages reports whether an open needs direct writes. Only the mount knows where appended bytes go, but older kernels map no file
// that bypasses their pages.
func bypassesPages(flags uint32, mapsDirect bool) bool {
	return flags&syscall.O_DIRECT != 0 || flags&syscall.O_APPEND != 0 && (flags&syscall.O_ACCMODE == syscall.O_WRONLY || mapsDirect)
}

// Write writes at an offset, or appends.
func (s *fileSystem) Write(_ <-chan struct{}, in *gofuse.WriteIn, data []byte) (uint32, gofuse.Status) {
	n, f, off := node{s.m, in.NodeId}, s.writer(in.NodeId, in.Fh), int64(in.Offset)
	if f == nil {
		return 0, gofuse.EIO
	}
	mapped, direct := in.WriteFlags&gofuse.WRITE_CACHE != 0, in.Fh&handleDirect != 0
	appends := in.Flags&syscall.O_APPEND != 0 && !mapped
	if !mapped { // msync publishes those
		n.noteChange(in.Fh, in.Pid, in.LockOwner)
	}
	if in.WriteFlags&gofuse.WRITE_KILL_SUIDGID != 0 {
		if err := n.dropPrivileges(&in.InHeader); err != nil {
			return 0, status(s.m.failed("write", n.path(), err))
		}
	}
	var err error
	if appends {
		err = n.with(f).append(data, off, &in.InHeader, direct)
	} else if mapped {
		err = f.WriteInside(data, off)
	} else if err = n.with(f).mayGrow(off + int64(len(data))); err == nil {
		_, err = f.WriteAt(data, off)
	}
	switch {
	case err != nil:
		return 0, status(s.m.failed("write", n.path(), err))
	case mapped:
		f.Mapped()
	case !direct:
		n.opened().dropRefilled(off, int64(len(data)))
	case !appends:
		n.dropBypassed(off, int64(len(data)))
	}
	return uint32(len(data)), gofuse.OK
}

// append writes at the end of a file. The kernel believes that to be at an offset. Unless direct is set, it has put the bytes into its
// pages there.
func (n draftNode) append(data []byte, believed int64, request *gofuse.InHeader, direct bool) error {
	o := n.opened()
	if err := n.mayGrow(n.f.Info().Length + int64(len(data))); err != nil || o == nil {
		return cmp.Or(err, error(syscall.EBADF))
	}
	if direct { // the kernel holds no page, and is told of no new length until it has dropped the last one
		o.following.Lock()
		defer o.following.Unlock()
	}
	off, err := n.f.Append(data, request.Unique&^resentBit)
	switch {
	case err != nil:
	case direct:
		if o.dropAppended(off, believed, believed+int64(len(data)), request.Pid); off > believed { // by itself the kernel would take too small a length
			n.lengthen(o, off+int64(len(data)))
		}
	case off != believed:
		o.misplaced.Store(true)
		runFor(context.Background(), blockedAfter, n.showLatest) // a page that this write holds is not shown to anybody
	default:
		n.placeCached(off + int64(len(data)))
	}
	return err
}

// placeCached publishes appended bytes that a follower of the file would get from the kernel's pages, without asking the mount. It leaves
// those that end with a page: there the kernel may have split a record.
func (n draftNode) placeCached(end int64) {
	if n.m.open.has(n.id) && end%int64(os.Getpagesize()) != 0 && n.m.leased() && n.f.WorthPlacing(end) {
		_ = n.f.Share(context.Background(), n.path()) // the writer hears of that when it syncs or closes
	}
}

// Fallocate makes a file longer. Room is not reserved, and no holes are made.
func (s *fileSystem) Fallocate(cancel <-chan struct{}, in *gofuse.FallocateIn) gofuse.Status {
	f := s.writer(in.NodeId, in.Fh)
	switch {
	case in.Mode != 0 || s.m.changes == nil:
		return gofuse.Status(syscall.EOPNOTSUPP)
	case f == nil:
		return gofuse.EIO
	}
	ctx, stop := s.m.change(cancel, &in.InHeader)
	defer stop()
	n := node{s.m, in.NodeId}
	n.with(f).refreshLength(ctx)
	if end := int64(in.Offset + in.Length); end > f.Info().Length {
		n.noteChange(in.Fh, in.Pid, 0)
		return status(n.with(f).resize(end, f.Extend))
	}
	return gofuse.OK
}

// Flush is asked at each close of a file. What was written is there for all when it has answered an author, see [authorSet].
//
// A mount without writes and locks is asked once at most: the kernel remembers the answer.
func (s *fileSystem) Flush(_ <-chan struct{}, in *gofuse.FlushIn) gofuse.Status {
	if s.m.changes == nil && s.m.locks == nil {
		return gofuse.ENOSYS
	}
	defer s.m.locks.closed(in.NodeId, in.Fh, in.LockOwner, true) // when others can see what was written
	return s.settling(in.NodeId, in.Fh, func() gofuse.Status {
		set, caller := s.m.handles.writers.of(in.Fh).authors, authorCaller{Thread: in.Pid, Table: in.LockOwner}
		if set.Excludes(caller) {
			return gofuse.OK
		}
		return s.publish(in.NodeId, in.Fh, in.Pid, set.Close(caller))
	})
}

// publish ends with no signal: what a program wrote is not lost because it is killed. final says that the source may get the file.
func (s *fileSystem) publish(id, fh uint64, thread uint32, final bool) gofuse.Status {
	f := s.writer(id, fh)
	switch {
	case f == nil && fh&handleWritten != 0:
		return gofuse.EIO // what an earlier process had of it is gone
	case f == nil:
		return gofuse.OK // it is only read
	}
	n := node{s.m, id}.with(f)
	flush := func(ctx context.Context, path string) error {
		last := func() bool { return n.isLastClose(thread) }
		switch through := s.m.opts.WriteType == client.CacheThrough || s.m.opts.WriteType == client.Through; {
		case final:
			return f.Flush(ctx, path, last)
		case through && f.Info().Length == 0 && n.hasOtherWriter(): // such a close cannot wait for the release
			return f.Share(ctx, path)
		}
		return f.FlushCopy(ctx, path, last)
	}
	err := flush(context.Background(), n.path()) // the path is empty if another host has moved the file
	if err != nil && s.m.opts.AwaitSource {      // a shell ignores the error
		s.m.log.Warn("a close has failed: waiting for the source", "path", n.path(), "err", err)
		s.m.awaitSource(context.Background(), n.path())
	}
	return status(n.outcome("write", err))
}

// share publishes what this mount has written to a file, if anything, without a wait for the under file system.
func (n node) share() error {
	if f := n.draft(); f != nil {
		return f.Share(context.Background(), n.path())
	}
	return nil
}

// closeWriter ends a file that was opened for writing. Pages that were mapped may have been written after its close.
func (s *fileSystem) closeWriter(in *gofuse.ReleaseIn) {
	f := s.writer(in.NodeId, in.Fh)
	n := node{s.m, in.NodeId}
	if s.m.handles.writers.drop(in.Fh).file != nil {
		defer s.m.stats.openNow.Add(-1)
		defer n.release()
	}
	if s.m.kept.carriedOut(in.Unique) {
		return
	}
	if f == nil { // what an earlier process had of it is gone
		n.forgetWritten()
		return
	}
	err := f.Release(context.Background(), n.path(), func() { s.m.kept.carryOut(in.Unique) })
	if err != nil {
		s.m.log.Warn("cannot publish the changes of a file that was closed", "path", n.path(), "err", err)
		n.forgetWritten()
	}
}

// forgetWritten has the kernel forget the length and the pages of writes that are lost: it would mix them with the version that stays.
func (n node) forgetWritten() {
	if at := n.outdateName(); at != "" {
		n.m.mark(at, n.m.trust.tick(), false)
		n.m.notify(at)
	}
	n.m.notifier.pages(n.id)
}

// readDraft reads what is written here, whether others see it yet or not. A program that only reads may be following a log.
func (n draftNode) readDraft(ctx context.Context, buf []byte, off int64, onlyReads bool) (gofuse.ReadResult, syscall.Errno) {
	if onlyReads {
		n.m.awaitLease(ctx, func() bool { return n.f.WorthPlacing(off + int64(len(buf))) })
	}
	if n.f.Lags() && n.m.leased() {
		if err := n.f.CatchUp(ctx); err != nil {
			return nil, n.m.failed("read", n.path(), err)
		}
	}
	read := n.f.ReadAt
	if !onlyReads {
		n.f.ReadByWriter()
	} else if n.m.leased() {
		read = n.f.ReadPlaced
	}
	got, err := read(ctx, buf, off)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, n.m.failed("read", n.path(), err)
	}
	n.m.stats.bytes.Add(int64(got))
	return gofuse.ReadResultData(buf[:got]), 0
}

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
	if err := do(context.Background(), n.path()); err != nil {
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
	if m.changes == nil {
		return nil
	}
	if err := m.changes.queue.Sync(context.Background(), number); err != nil || !m.opts.FsyncSource { // no signal ends that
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
		if _, err := c.queue.Await(ctx, ""); err != nil {
			return err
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

// copyByKernel has the kernel read and write the bytes of one copy. After ENOSYS it would never ask again.
const copyByKernel = gofuse.Status(syscall.EOPNOTSUPP)

// longestRequest is the least that the kernel asks for if a program wants more than its protocol can say.
const longestRequest = 1<<32 - 64<<10

func (r *router) CopyFileRange(cancel <-chan struct{}, in *gofuse.CopyFileRangeIn) (copied uint32, code gofuse.Status) {
	v := r.m.view()
	if !v.serves(in.NodeId) || !v.serves(in.NodeIdOut) {
		return 0, copyByKernel
	}
	defer r.end(r.begin("copy", &in.InHeader, ""))
	if v.locks.lost(in.NodeId, in.FhIn) {
		return 0, gofuse.EIO
	}
	code = v.kernel.changing(in.NodeIdOut, in.FhOut, func() (code gofuse.Status) {
		copied, code = v.kernel.CopyFileRange(cancel, in)
		return code
	})
	return copied, code
}

// CopyFileRange has the source copy a whole file. That stores the target before it is closed. So it is not done for a descriptor that a
// shell has passed on, as in cat A B > FILE, to which more is likely to be written.
func (s *fileSystem) CopyFileRange(cancel <-chan struct{}, in *gofuse.CopyFileRangeIn) (uint32, gofuse.Status) {
	f := s.writer(in.NodeIdOut, in.FhOut)
	if f == nil || in.OffIn != in.OffOut || in.Len > math.MaxUint32 || !s.m.handles.writers.of(in.FhOut).authors.Private(authorCaller{Thread: in.Pid}) {
		return 0, copyByKernel
	}
	ctx, stop := s.m.change(cancel, &in.InHeader)
	defer stop()
	to := node{s.m, in.NodeIdOut}
	switch err := f.CopyFrom(ctx, node{s.m, in.NodeId}.number(), int64(in.OffIn), int64(in.Len), in.Len >= longestRequest); {
	case errors.Is(err, errors.ErrUnsupported):
		return 0, copyByKernel
	case err != nil:
		return 0, status(to.outcome("write", err))
	}
	to.noteChange(in.FhOut, in.Pid, 0)
	return uint32(in.Len), gofuse.OK
}
