package master

import (
	"cmp"
	"context"
	"path"
	"syscall"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/writeback"
)

// writebackService tells of the write-back log, and takes decisions about it.
type writebackService struct {
	clusterpb.UnimplementedWritebackServer
	core *core.Core
}

// Backlog tells what is pending at and below a path.
func (s *writebackService) Backlog(ctx context.Context, req *clusterpb.BacklogRequest) (report *clusterpb.BacklogReport, err error) {
	if req.Path, err = metastore.CleanPath("backlog", cmp.Or(req.GetPath(), "/")); err != nil {
		return nil, err
	}
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	if req.GetDropped() != nil {
		return s.listDropped(ctx, req)
	}
	err = s.core.WithLog(func(l *writeback.Log) (err error) {
		report, err = l.Backlog(ctx, req)
		return err
	})
	return report, err
}

func (s *writebackService) listDropped(ctx context.Context, req *clusterpb.BacklogRequest) (*clusterpb.BacklogReport, error) {
	t, err := s.core.Leads()
	if err != nil {
		return nil, err
	}
	files, err := droppedWrites{t.Keeper.Table, s.core.Store}.list(ctx, req.GetPath(), req.GetDropped(), req.GetMost() > 0)
	return &clusterpb.BacklogReport{Dropped: files}, err
}

// Resolve decides the parked changes at and below a path. To keep the store's side also acknowledges dropped writes.
func (s *writebackService) Resolve(ctx context.Context, req *clusterpb.ResolveRequest) (reply *clusterpb.ResolveReply, err error) {
	p, err := metastore.CleanPath("resolve", req.GetPath())
	if err != nil {
		return nil, err
	}
	if keep := req.GetKeep(); keep != clusterpb.ResolveRequest_GOOSEFS && keep != clusterpb.ResolveRequest_STORE && keep != clusterpb.ResolveRequest_RETRY {
		return nil, &metastore.Error{Text: "Say which side to keep: goosefs or store", Err: metastore.PathError("resolve", p, syscall.EINVAL)}
	}
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	err = s.core.WithLog(func(l *writeback.Log) (err error) {
		reply, err = l.Resolve(ctx, p, req.GetKeep())
		return err
	})
	if err != nil || req.GetKeep() != clusterpb.ResolveRequest_STORE {
		return reply, err
	}
	t, err := s.core.Leads()
	if err != nil {
		return nil, err
	}
	return reply, droppedWrites{t.Keeper.Table, s.core.Store}.acknowledge(ctx, p, reply)
}

// CheckWrites asks the under file systems at and below a path whether they take writes.
func (s *writebackService) CheckWrites(ctx context.Context, req *clusterpb.CheckWritesRequest) (*clusterpb.CheckWritesReply, error) {
	p, err := metastore.CleanPath("check", req.GetPath())
	if err != nil {
		return nil, err
	}
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	if req.GetFile() {
		if err := s.core.CheckHasSource("open", p, s.core.WriteType(ctx, path.Dir(p), pb.WritePType_MUST_CACHE)); err != nil {
			return nil, err
		}
	}
	reply := &clusterpb.CheckWritesReply{}
	if s.core.Options.ReadOnly { // not even an upload is begun
		return reply, nil
	}
	return reply, s.core.WithLog(func(l *writeback.Log) (err error) {
		if req.GetFile() {
			reply.Refusals, reply.Doubted, err = l.CheckFile(ctx, p)
		} else {
			reply.Refusals, err = l.CheckWrites(ctx, p)
		}
		return err
	})
}

// DiscardMount removes a mount together with its pending changes.
func (s *writebackService) DiscardMount(ctx context.Context, req *clusterpb.DiscardMountRequest) (*clusterpb.DiscardMountReply, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	return s.core.Unmount(ctx, metastore.RemoveMount{Header: s.core.Header(), Path: req.GetPath()}, true)
}

// Backlog is what the under file systems have yet to follow, by mount. It is empty on a master that does not lead.
func (m *Master) Backlog(ctx context.Context) (mounts []*clusterpb.MountBacklog) {
	_ = m.core.WithLog(func(l *writeback.Log) error { // only the leader knows
		report, err := l.Backlog(ctx, &clusterpb.BacklogRequest{Path: "/"})
		mounts = report.GetMounts()
		return err
	})
	return mounts
}
