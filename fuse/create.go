package fuse

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"time"

	"goosefs/fuse/draft"
	"goosefs/fuse/names"
	"goosefs/fuse/queue"
	"goosefs/internal/client"
	"goosefs/internal/wire"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// Create makes a file and opens it. Others soon see it, empty, and what is written when it is closed.
func (s *fileSystem) Create(cancel <-chan struct{}, in *gofuse.CreateIn, name string, out *gofuse.CreateOut) gofuse.Status {
	ctx, stop := s.m.change(cancel, &in.InHeader)
	defer stop()
	dir, lastTry := s.m.dir(in.NodeId), s.m.retries.of(in.Pid) != nil
	for range lookupTries {
		f, errno := s.create(ctx, &in.InHeader, name, in.Mode, in.Flags, &out.EntryOut)
		if errno == 0 {
			s.m.retries.end(in.Pid)
			s.openWriter(node{s.m, out.NodeId}, f, in.Flags, in.Pid, &out.OpenOut)
		}
		if errno != syscall.EEXIST || in.Flags&syscall.O_EXCL != 0 {
			return status(errno)
		}
		if !lastTry { // another host was faster: the kernel looks again, and opens that file if it may
			break
		}
		if errno := s.openInstead(ctx, in, name, out); errno != syscall.ENOENT {
			return status(errno)
		}
	}
	s.m.retries.begin(in.Pid, dir.node)
	return status(syscall.ESTALE)
}

// openInstead opens the file that another host has made at a name, if the kernel cannot be asked to. ENOENT says that it is gone again.
func (s *fileSystem) openInstead(ctx context.Context, in *gofuse.CreateIn, name string, out *gofuse.CreateOut) syscall.Errno {
	dir, open := s.m.dir(in.NodeId), gofuse.OpenIn{InHeader: in.InHeader, Flags: in.Flags}
	errno := dir.lookupAgain(ctx, in.Pid, name, &out.EntryOut)
	if errno != 0 {
		return errno
	}
	last := dir.last()
	sticky := last == nil || last.Info.Mode&syscall.S_ISVTX != 0
	if errno, open.NodeId = syscall.ESTALE, out.NodeId; surelyMayOpen(in.Caller, in.Flags, out.Attr, sticky || s.m.opts.ACL) {
		if errno = (node{s.m, out.NodeId}).admit(nil, &in.InHeader, rightsToOpen(in.Flags)); errno == 0 {
			errno = s.openForWriting(ctx, &open, &out.OpenOut)
		}
	}
	if errno != 0 {
		s.m.untell(&out.EntryOut)
		return errno
	}
	if out.SetAttrTimeout(0); in.Flags&syscall.O_TRUNC != 0 {
		out.Size, out.Blocks = 0, 0
	}
	return 0
}

// surelyMayOpen says whether a file is a regular one that the kernel would let a caller open. The kernel checks nothing of a file that it
// takes for new, and tells only one of the caller's groups. With ownerOnly, more than the mode decides about all but the owner.
func surelyMayOpen(caller gofuse.Caller, flags uint32, file gofuse.Attr, ownerOnly bool) bool {
	need, granted := rightsToOpen(flags), uint32(0)
	switch {
	case file.Mode&syscall.S_IFMT != syscall.S_IFREG:
	case caller.Uid == file.Uid:
		granted = file.Mode >> 6
	case ownerOnly:
	case caller.Gid == file.Gid:
		granted = file.Mode >> 3
	default:
		granted = file.Mode >> 3 & file.Mode
	}
	return granted&need == need
}

// Tmpfile refuses: programs make a file and remove its name instead.
func (s *fileSystem) Tmpfile(<-chan struct{}, *gofuse.CreateIn, *gofuse.CreateOut) gofuse.Status {
	if s.m.changes == nil {
		return gofuse.EROFS
	}
	return gofuse.Status(syscall.EOPNOTSUPP)
}

// Mknod makes an empty file, a pipe, a socket or a device.
func (s *fileSystem) Mknod(cancel <-chan struct{}, in *gofuse.MknodIn, name string, out *gofuse.EntryOut) gofuse.Status {
	if kind := in.Mode & syscall.S_IFMT; kind != 0 && kind != syscall.S_IFREG {
		return status(s.makeSpecial(cancel, in, name, out))
	}
	ctx, stop := s.m.change(cancel, &in.InHeader)
	defer stop()
	f, errno := s.create(ctx, &in.InHeader, name, in.Mode, syscall.O_EXCL, out)
	if errno != 0 {
		return status(errno)
	}
	defer node{s.m, out.NodeId}.release()
	defer f.Close()
	if err := f.Publish(ctx, ""); err != nil { // no close of a program follows
		return status(s.m.failed("mknod", f.Info().Path, err))
	}
	return gofuse.OK
}

// create makes a file. Unless it fails, the caller closes the file and releases its node.
func (s *fileSystem) create(ctx context.Context, header *gofuse.InHeader, name string, mode, flags uint32, out *gofuse.EntryOut) (*draft.File, syscall.Errno) {
	dir, errno := s.changeable(header.NodeId, name, header.Pid)
	if errno != 0 {
		return nil, errno
	}
	as := draft.NewFile{Mode: mode & modeBits, Replace: flags&(syscall.O_TRUNC|syscall.O_EXCL) == syscall.O_TRUNC}
	as.Owner, as.Group = dir.ownerFor(header.Caller)
	if last := dir.lastEntry(); last != nil && !repeated(header) {
		as.Directory = last.Info.ID
	}
	asked := s.m.trust.now()
	var f *draft.File
	hold, release := s.m.holdNew(ctx)
	defer release()
	at, err := dir.byName(ctx, name, func(ctx context.Context, at string) (err error) {
		f, err = s.m.changes.files.CreateNumbered(ctx, at, as, hold)
		return err
	})
	if errnoOf(err) == syscall.EEXIST && repeated(header) {
		var info client.Info
		if info, err = s.m.tree.Stat(ctx, at, client.StatOptions{}); err == nil {
			f = s.openDraft(info, header.Unique)
		}
	}
	if err != nil {
		return nil, dir.refuseChange("create", header.Pid, at, err)
	}
	if s.m.names.Find(dir.asDir(), name).Info.ID == f.Number() { // the table has it from the queue
		dir.retime(dir.lastEntry(), f.Info().Created)
	} else {
		dir.created(at, f.Info().Created)
	}
	s.m.kept.carryOut(header.Unique)
	info, asked := dir.owned(ctx, name, f.Info(), asked, header.Caller, mode&modeBits)
	if errno := dir.tell(info, name, asked, time.Now(), out); errno != 0 {
		f.Close()
		return nil, errno
	}
	s.m.registerWriter(node{s.m, out.NodeId}.hold(ctx).number) // which waits only if an earlier process made the file
	return f, 0
}

// holdNew is [node.hold] for files that have no node yet. Another host may remove one before its creation has returned here.
func (m *view) holdNew(ctx context.Context) (hold func(number int64), release func()) {
	var held []int64
	hold = func(number int64) {
		m.session.Open(ctx, number, nil)
		m.session.Created(number)
		held = append(held, number)
	}
	return hold, func() {
		for _, number := range held {
			m.session.Close(number)
		}
	}
}

// Mkdir makes a directory.
func (s *fileSystem) Mkdir(cancel <-chan struct{}, in *gofuse.MkdirIn, name string, out *gofuse.EntryOut) gofuse.Status {
	dir, errno := s.changeable(in.NodeId, name, in.Pid)
	if errno != 0 {
		return status(errno)
	}
	ctx, stop := s.m.change(cancel, &in.InHeader)
	defer stop()
	mode, asked := in.Mode&modeBits, s.m.trust.now()
	if errno, queued := dir.queueNew(&in.InHeader, "mkdir", name, mode, out, func(n queue.HeldName, as queue.NewEntry) (names.Entry, error) {
		as.Mode |= n.Dir.Mode & syscall.S_ISGID
		return s.m.changes.holder.Mkdir(ctx, n, as)
	}); queued {
		return status(errno)
	}
	var info client.Info
	at, err := dir.byName(ctx, name, func(ctx context.Context, at string) (err error) {
		if err := s.m.subscribe(ctx, at); err != nil { // for the times of the new directory
			return err
		}
		info, err = s.m.makeDirectory(ctx, at, mode, asked)
		return err
	})
	if err != nil && !(repeated(&in.InHeader) && errnoOf(err) == syscall.EEXIST) {
		return status(dir.refuseChange("mkdir", in.Pid, at, err))
	}
	if !info.Dir { // it is gone again, or an earlier process has made it
		errno = dir.tellNew(ctx, at, name, in.Caller, mode, out)
	} else {
		s.m.changes.holder.MadeDirectory(at)
		dir.created(at, info.Created)
		info, asked = dir.owned(ctx, name, info, asked, in.Caller, mode)
		errno = dir.tell(info, name, asked, time.Now(), out)
	}
	made := s.m.dir(out.NodeId)
	if errno == 0 && (!info.Dir || info.Persistence == "PERSISTED") && !s.m.isListed(made.asDir()) {
		// The masters may not know that it is empty in the under file system. Until it is listed, they ask there for each new name.
		s.m.listUpTo(s.m.serving, made.asDir(), names.Listed, namesPerMiss)
	}
	return status(errno)
}

// makeDirectory has the masters make a directory. It is complete from then on, if they grant that.
func (m *view) makeDirectory(ctx context.Context, at string, mode uint32, asked moment) (client.Info, error) {
	empty := m.names.List(at, names.Date{Asked: asked, Learned: time.Now()})
	defer empty.End()
	ctx, request := wire.AskGrant(ctx)
	info, err := m.changes.fs.NewDirectory(ctx, at, mode)
	if err == nil && info.Dir && request.Granted() && m.trust.confirmed(asked) {
		empty.Keep(inoOf(info), levelOf(request))
	}
	return info, err
}

// Pipes, sockets and devices are names by which programs of one host find each other, or the kernel: they have no bytes. The masters know
// them as symbolic links to what says which they are.
const specialTarget = client.SpecialTarget

// special is such a file.
type special struct {
	kind   uint32 // type, as in a mode
	device uint32
}

func (s special) target() string {
	switch s.kind {
	case syscall.S_IFIFO:
		return specialTarget + "pipe"
	case syscall.S_IFSOCK:
		return specialTarget + "socket"
	}
	kind := "char"
	if s.kind == syscall.S_IFBLK {
		kind = "block"
	}
	return fmt.Sprintf("%s%s/%d/%d", specialTarget, kind, unix.Major(uint64(s.device)), unix.Minor(uint64(s.device)))
}

// specialOf is what a link stands for; ok is false if it is a link.
func specialOf(target string) (s special, ok bool) {
	what, ok := strings.CutPrefix(target, specialTarget)
	if !ok {
		return special{}, false
	}
	kind, numbers, device := strings.Cut(what, "/")
	switch kind {
	case "pipe":
		s.kind = syscall.S_IFIFO
	case "socket":
		s.kind = syscall.S_IFSOCK
	case "char":
		s.kind = syscall.S_IFCHR
	case "block":
		s.kind = syscall.S_IFBLK
	default:
		return special{}, false
	}
	if device {
		var major, minor uint32
		if n, _ := fmt.Sscanf(numbers, "%d/%d", &major, &minor); n != 2 {
			return special{}, false
		}
		s.device = uint32(unix.Mkdev(major, minor))
	}
	return s, true
}

func (s *fileSystem) makeSpecial(cancel <-chan struct{}, in *gofuse.MknodIn, name string, out *gofuse.EntryOut) syscall.Errno {
	dir, errno := s.changeable(in.NodeId, name, in.Pid)
	if errno != 0 {
		return errno
	}
	ctx, stop := s.m.change(cancel, &in.InHeader)
	defer stop()
	what := special{in.Mode & syscall.S_IFMT, in.Rdev}
	return dir.makeLink(ctx, "mknod", &in.InHeader, name, what.target(), in.Mode&modeBits, out)
}
