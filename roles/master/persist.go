package master

import (
	"context"
	"fmt"
	"math"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/metasync"
	"goosefs/roles/master/internal/writeback"
	"goosefs/ufs"
	"goosefs/wire/clusterpb"
	"goosefs/wire/pb"

	"google.golang.org/protobuf/proto"
)

// ScheduleAsyncPersistence puts a complete file that is only cached into the queue of those that come into the under file
// system. One that is there, or is in the queue, is fine.
func (s *fileService) ScheduleAsyncPersistence(ctx context.Context, req *pb.ScheduleAsyncPersistencePRequest) (*pb.ScheduleAsyncPersistencePResponse, error) {
	if err := s.linearize(ctx); err != nil {
		return nil, err
	}
	r, err := s.metadata.Stat(ctx, req.GetPath(), metasync.CachedOnly)
	if err != nil {
		return nil, err
	}
	done := &pb.ScheduleAsyncPersistencePResponse{}
	if err := persistable(r); err != nil || r.Inode.Persistence == metastore.Persisted {
		return done, err
	}
	return done, s.schedule(ctx, s.head(req.GetOptions().GetCommonOptions()), r, persistDelay(req.GetOptions()))
}

// schedule has a file that is only cached persisted after a wait.
func (m *Master) schedule(ctx context.Context, h metastore.Header, r metastore.Resolution, wait time.Duration) error {
	t, err := m.leads()
	if err != nil {
		return err
	}
	if t.writeback.Delay(r.Inode.ID, wait); r.Inode.Persistence != metastore.NotPersisted {
		return nil
	}
	own := fmt.Sprint("persist ", r.Inode.ID) // as a client: it was written long ago, and need not wait for what the caller wrote since
	_, err = m.change(ctx, writeback.Change{Path: r.Path, Header: h, Client: own, Adds: true, Touched: []string{r.Path}, Command: func(h metastore.Header) writeback.Command {
		return metastore.SetAttribute{Header: h, Path: r.Path, IfID: r.Inode.ID, Persistence: new(metastore.ToBePersisted)}
	}})
	return err
}

// persistDelay is how long the caller wants the first try to wait; what is below 0 is no time.
func persistDelay(o *pb.ScheduleAsyncPersistencePOptions) time.Duration {
	most := time.Duration(math.MaxInt64 / 2)
	return time.Duration(min(max(o.GetPersistenceWaitTime(), 0), most.Milliseconds())) * time.Millisecond
}

// persistable is why a file cannot be persisted; nil also if it is.
func persistable(r metastore.Resolution) error {
	switch {
	case r.Inode == nil:
		return r.Absent("persist")
	case r.Inode.Dir:
		return &metastore.Error{Text: "Cannot persist directory " + r.Path + ": persist the files in it", Err: pathErr("persist", r.Path, syscall.EISDIR)}
	case r.Inode.Symlink != "":
		return linkError("persist", r.Path, r.Inode.Symlink)
	case !r.Inode.Completed:
		return &metastore.Error{Text: "Cannot persist " + r.Path + ": it is being written", Err: pathErr("persist", r.Path, syscall.EBUSY)}
	case r.Mount.ReadOnly:
		return &metastore.Error{Text: "Cannot persist " + r.Path + ": it is under a readonly mount point " + r.Mount.Path, Err: pathErr("persist", r.Path, syscall.EROFS)}
	case r.Inode.Persistence == metastore.Persisted:
		return nil
	}
	return checkPersistable("persist", r)
}

// Persisted hears what a worker has sent of a file.
func (s *workersService) Persisted(ctx context.Context, req *clusterpb.PersistedRequest) (*clusterpb.PersistedReply, error) {
	if staged := req.GetStaged(); staged != "" && ufs.Base(staged) != ufs.Staged("", req.GetFileId()) ||
		staged+req.GetFailure()+req.GetReceipt() == "" && req.GetTicket() == 0 {
		return nil, pathErr("persist", staged, syscall.EINVAL)
	}
	return &clusterpb.PersistedReply{}, s.withLog(func(l *writeback.Log) error { return l.Sent(ctx, req) })
}

// CheckPersistenceDone says whether nothing is left to be persisted.
func (s *fileService) CheckPersistenceDone(ctx context.Context, _ *pb.CheckPersistenceDonePRequest) (*pb.CheckPersistenceDonePResponse, error) {
	if err := s.linearize(ctx); err != nil {
		return nil, err
	}
	var report *clusterpb.BacklogReport
	err := s.withLog(func(l *writeback.Log) (err error) {
		report, err = l.Backlog(ctx, &clusterpb.BacklogRequest{Path: "/"})
		return err
	})
	return &pb.CheckPersistenceDonePResponse{Done: proto.Bool(len(report.GetMounts()) == 0)}, err
}

// failedPaths are the paths of files that could not be persisted at the last try, from behind a marker on.
func (s *fileService) failedPaths(ctx context.Context, after int64) (paths []string, ids []int64, err error) {
	var failed []int64
	err = s.withLog(func(l *writeback.Log) (err error) {
		failed, err = l.FailedFiles(ctx)
		return err
	})
	for _, id := range failed {
		if _, p, err := s.store.Get(id); err == nil && id > after {
			paths, ids = append(paths, p), append(ids, id)
		}
	}
	return paths, ids, err
}

// RetryFailedPersistence has files that could not be persisted tried again at once, rather than when their time comes.
func (s *fileService) RetryFailedPersistence(context.Context, *pb.RetryFailedPersistencePRequest) (*pb.RetryFailedPersistencePResponse, error) {
	t, err := s.leads()
	if err != nil {
		return nil, err
	}
	return &pb.RetryFailedPersistencePResponse{Effective: proto.Bool(t.writeback.RetryNow())}, nil
}

// CountFailedPersistence counts the files that could not be persisted at the last try, up to a number.
func (s *fileService) CountFailedPersistence(ctx context.Context, req *pb.CountFailedPersistencePRequest) (*pb.CountFailedPersistencePResponse, error) {
	paths, _, err := s.failedPaths(ctx, 0)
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
