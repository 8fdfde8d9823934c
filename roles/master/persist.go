package master

import (
	"context"
	"syscall"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/writeback"

	"google.golang.org/protobuf/proto"
)

// ScheduleAsyncPersistence puts a complete file that is only cached into the queue of those that come into the under file
// system. One that is there, or is in the queue, is fine.
func (s *fileService) ScheduleAsyncPersistence(ctx context.Context, req *pb.ScheduleAsyncPersistencePRequest) (*pb.ScheduleAsyncPersistencePResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	r, err := s.core.Metadata.Stat(ctx, req.GetPath(), metasync.CachedOnly)
	if err != nil {
		return nil, err
	}
	done := &pb.ScheduleAsyncPersistencePResponse{}
	if err := core.Persistable(r); err != nil || r.Inode.Persistence == metastore.Persisted {
		return done, err
	}
	return done, s.core.Schedule(ctx, s.core.HeaderWith(req.GetOptions().GetCommonOptions()), r, core.PersistDelay(req.GetOptions()))
}

// Persisted hears what a worker has sent of a file.
func (s *workersService) Persisted(ctx context.Context, req *clusterpb.PersistedRequest) (*clusterpb.PersistedReply, error) {
	if req.GetTicket() == 0 && req.GetReceipt() == "" {
		return nil, metastore.NewError("persist", "", syscall.EINVAL, "The report names neither an order nor an upload")
	}
	return &clusterpb.PersistedReply{}, s.core.WithLog(func(l *writeback.Log) error { return l.Sent(ctx, req) })
}

// CheckPersistenceDone says whether nothing is left to be persisted.
func (s *fileService) CheckPersistenceDone(ctx context.Context, _ *pb.CheckPersistenceDonePRequest) (*pb.CheckPersistenceDonePResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	var report *clusterpb.BacklogReport
	err := s.core.WithLog(func(l *writeback.Log) (err error) {
		report, err = l.Backlog(ctx, &clusterpb.BacklogRequest{Path: "/"})
		return err
	})
	return &pb.CheckPersistenceDonePResponse{Done: proto.Bool(len(report.GetMounts()) == 0)}, err
}

// failedPaths are the paths of files that could not be persisted at the last try, from behind a marker on.
func (s *fileService) failedPaths(after int64) (paths []string, ids []int64, err error) {
	var failed []int64
	err = s.core.WithLog(func(l *writeback.Log) error {
		failed = l.FailedFiles()
		return nil
	})
	for _, id := range failed {
		if _, p, err := s.core.Store.Get(id); err == nil && id > after {
			paths, ids = append(paths, p), append(ids, id)
		}
	}
	return paths, ids, err
}

// RetryFailedPersistence has files that could not be persisted tried again at once, rather than when their time comes.
func (s *fileService) RetryFailedPersistence(context.Context, *pb.RetryFailedPersistencePRequest) (*pb.RetryFailedPersistencePResponse, error) {
	t, err := s.core.Leads()
	if err != nil {
		return nil, err
	}
	return &pb.RetryFailedPersistencePResponse{Effective: proto.Bool(t.Writeback.RetryNow())}, nil
}

// CountFailedPersistence counts the files that could not be persisted at the last try, up to a number.
func (s *fileService) CountFailedPersistence(ctx context.Context, req *pb.CountFailedPersistencePRequest) (*pb.CountFailedPersistencePResponse, error) {
	paths, _, err := s.failedPaths(0)
	if err != nil {
		return nil, err
	}
	n := int64(len(paths))
	most := n
	if req.GetMaxTraverseCount() > 0 {
		most = min(n, req.GetMaxTraverseCount())
	}
	return &pb.CountFailedPersistencePResponse{TraversedCount: &most, TraverseFinished: proto.Bool(most == n)}, nil
}

// ConfirmPut allows a worker the request that stores a file.
func (s *workersService) ConfirmPut(_ context.Context, req *clusterpb.ConfirmPutRequest) (*clusterpb.PersistedReply, error) {
	return &clusterpb.PersistedReply{}, s.core.WithLog(func(l *writeback.Log) error { return l.ConfirmPut(req.GetTicket()) })
}
