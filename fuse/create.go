package fuse

import (
	"context"
	"syscall"
	"time"

	"goosefs/client"
	"goosefs/draft"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// Create makes a file and opens it. Others soon see it, empty, and what is written when it is closed.
func (s *fileSystem) Create(cancel <-chan struct{}, in *gofuse.CreateIn, name string, out *gofuse.CreateOut) gofuse.Status {
	ctx, stop := s.m.change(cancel, &in.InHeader)
	defer stop()
	f, errno := s.create(ctx, &in.InHeader, name, in.Mode, in.Flags, &out.EntryOut)
	if errno == syscall.EEXIST && in.Flags&syscall.O_EXCL == 0 {
		s.m.retries.set(in.Pid, node{}, false)
		errno = syscall.ESTALE // another host was faster: the kernel looks again, and opens that file if it may
	}
	if errno != 0 {
		return status(errno)
	}
	node{s.m, out.NodeId}.hold(ctx)
	s.openWriter(f, in.Flags, &out.OpenOut)
	return gofuse.OK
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
	defer f.Close()
	if err := f.Publish(ctx, ""); err != nil { // no close of a program follows
		return status(s.m.failed("mknod", f.Info().Path, err))
	}
	return gofuse.OK
}

func (s *fileSystem) create(ctx context.Context, header *gofuse.InHeader, name string, mode, flags uint32, out *gofuse.EntryOut) (*draft.File, syscall.Errno) {
	dir, at, errno := s.place(header.NodeId, name)
	if errno != 0 {
		return nil, errno
	}
	as := draft.NewFile{Mode: mode & modeBits, Replace: flags&(syscall.O_TRUNC|syscall.O_EXCL) == syscall.O_TRUNC}
	as.Owner, as.Group = dir.ownerFor(header.Caller)
	if last, left := dir.cached(); left > 0 && s.m.trust.confirmed(last.asked) {
		as.Directory = last.info.ID
	}
	if repeated(header) {
		s.m.changes.files.Announce(ctx)
	}
	asked := s.m.trust.now()
	f, err := s.m.changes.files.CreateAs(ctx, at, as)
	if errnoOf(err) == syscall.EEXIST && repeated(header) {
		var info client.Info
		if info, err = s.m.tree.Stat(ctx, at, client.StatOptions{}); err == nil {
			f = s.openDraft(info, header.Unique)
		}
	}
	if err != nil {
		dir.changed(at)
		return nil, s.m.failed("create", at, err)
	}
	dir.created(at, f.Info().Created)
	s.m.kept.carryOut(header.Unique)
	info := dir.owned(ctx, at, f.Info(), header.Caller, mode&modeBits)
	if errno := dir.tell(info, name, asked, time.Now(), out); errno != 0 {
		f.Close()
		return nil, errno
	}
	return f, 0
}
