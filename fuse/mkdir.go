package fuse

import (
	"context"
	"syscall"
	"time"

	"goosefs/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// Mkdir makes a directory.
func (s *fileSystem) Mkdir(cancel <-chan struct{}, in *gofuse.MkdirIn, name string, out *gofuse.EntryOut) gofuse.Status {
	dir, errno := s.changeable(in.NodeId, name, in.Pid)
	if errno != 0 {
		return status(errno)
	}
	ctx, stop := s.m.change(cancel, &in.InHeader)
	defer stop()
	mode, asked := in.Mode&modeBits, s.m.trust.now()
	var info client.Info
	at, err := dir.byName(ctx, name, func(ctx context.Context, at string) (err error) {
		if err := s.m.subscribe(ctx, at); err != nil { // for the times of the new directory
			return err
		}
		info, err = s.m.changes.fs.NewDirectory(ctx, at, mode)
		return err
	})
	if err != nil && !(repeated(&in.InHeader) && errnoOf(err) == syscall.EEXIST) {
		return status(dir.refuseChange("mkdir", in.Pid, at, err))
	}
	if !info.Dir {
		return status(dir.tellNewDirectory(ctx, at, name, in.Caller, mode, out))
	}
	s.m.changes.files.MadeDirectory(at)
	dir.created(at, info.Created)
	if errno := dir.tell(dir.owned(ctx, name, info, in.Caller, mode), name, asked, time.Now(), out); errno != 0 {
		return status(errno)
	}
	if info.Persistence == "PERSISTED" { // the masters may not know that it is empty there
		node{s.m, out.NodeId}.listNames(autoListEntries)
	}
	return gofuse.OK
}

// tellNewDirectory is for masters that do not say what they have made.
func (n node) tellNewDirectory(ctx context.Context, at, name string, caller gofuse.Caller, mode uint32, out *gofuse.EntryOut) syscall.Errno {
	errno := n.tellNew(ctx, at, name, caller, mode, out)
	if errno == 0 {
		// Until a directory is listed, they ask the under file system twice for each name that is made in it.
		node{n.m, out.NodeId}.listNames(autoListEntries)
	}
	return errno
}
