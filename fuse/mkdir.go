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
	if !info.Dir { // older masters do not say what they have made
		errno = dir.tellNew(ctx, at, name, in.Caller, mode, out)
	} else {
		s.m.changes.files.MadeDirectory(at)
		dir.created(at, info.Created)
		errno = dir.tell(dir.owned(ctx, name, info, in.Caller, mode), name, asked, time.Now(), out)
	}
	if errno == 0 && (!info.Dir || info.Persistence == "PERSISTED") { // the masters may not know that it is empty there
		// Until a directory is listed, they ask the under file system twice for each name that is made in it.
		node{s.m, out.NodeId}.cacheListing()
	}
	return status(errno)
}
