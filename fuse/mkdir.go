package fuse

import (
	"context"
	"syscall"
	"time"

	"goosefs/fuse/names"
	"goosefs/fuse/queue"
	"goosefs/internal/client"
	"goosefs/internal/wire"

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
		s.m.changes.madeDirectory(at)
		dir.created(at, info.Created)
		info, asked = dir.owned(ctx, name, info, asked, in.Caller, mode)
		errno = dir.tell(info, name, asked, time.Now(), out)
	}
	made := node{s.m, out.NodeId}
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
