package master

import (
	"cmp"
	"context"
	"fmt"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/core"
	"goosefs/roles/master/membership"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/workers"
	"goosefs/roles/master/writeback"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// workersService is what workers call.
type workersService struct {
	clusterpb.UnimplementedWorkersServer
	*Master
}

// Report takes a worker's reports for as long as it lives, and hands it its orders.
func (s *workersService) Report(stream grpc.BidiStreamingServer[clusterpb.WorkerReport, clusterpb.WorkerOrders]) error {
	session := workers.NewSession()
	defer s.core.Workers.CloseSession(session)
	// The worker may have missed that mounts were closed.
	if err := stream.Send(&clusterpb.WorkerOrders{ForgetMounts: closedMounts(s.core), Keys: s.core.Rights.Keys(), Permissions: s.core.Permissions.Load()}); err != nil {
		return err
	}
	keysDue := time.NewTicker(access.TellKeysEvery)
	defer keysDue.Stop()
	received := make(chan error, 1)
	s.wg.Go(func() { received <- s.receive(stream, session) }) // ends with the stream
	for {
		select {
		case o := <-session.Commands:
			if err := stream.Send(o); err != nil {
				return err
			}
		case <-session.Wake:
			if err := stream.Send(s.core.Workers.Notice(session)); err != nil {
				return err
			}
		case <-keysDue.C:
			if err := stream.Send(&clusterpb.WorkerOrders{Keys: s.core.Rights.Keys(), Permissions: s.core.Permissions.Load()}); err != nil {
				return err
			}
		case err := <-received:
			return err
		case <-s.ctx.Done():
			return wire.NotLeader("")
		}
	}
}

// longReport is the number of files from which on a report is compared with the namespace in the background. That takes far longer
// than to note where they are, and a worker with a full disk is to serve at once.
const longReport = 5000

func (s *workersService) receive(stream grpc.BidiStreamingServer[clusterpb.WorkerReport, clusterpb.WorkerOrders], session *workers.Session) error {
	compare := func(files []int64) {
		freeOrphans(stream.Context(), s.core, session, s.orphans.addNameless(s.core.Store, files))
		s.core.Settings.PinOn(session, files)
	}
	compareAll := func(pages [][]int64) {
		s.orphans.comparing.Lock()
		defer s.orphans.comparing.Unlock()
		for _, files := range pages {
			if stream.Context().Err() == nil && s.ctx.Err() == nil { // the next stream repeats it
				compare(files)
			}
		}
	}
	var unchecked [][]int64
	for worker := int64(0); ; {
		report, err := stream.Recv()
		if err != nil {
			return err
		}
		if report.GetWorkerId() <= 0 || worker != 0 && worker != report.GetWorkerId() {
			return metastore.PathError("report", report.GetHost(), syscall.EINVAL)
		}
		if id := membership.ClusterName(s.core.Identity.ClusterID); report.GetClusterId() != id {
			return metastore.PathError("report", "cluster "+report.GetClusterId()+" to a master of cluster "+id, syscall.EPERM)
		}
		if report.GetEpoch() > s.core.Identity.Recovery.Epoch {
			s.fence("worker " + report.GetHost())
			return wire.NotLeader("")
		}
		if worker == 0 {
			if err := cmp.Or(s.releases.checkWorker(stream.Context(), report), s.core.Workers.CheckUnique(report)); err != nil {
				return status.Error(codes.AlreadyExists, err.Error()) // which workers log as a warning
			}
			worker = report.GetWorkerId()
			s.log.Info("worker connected", "worker", report.GetHost(), "id", worker)
		}
		files, kept := s.core.Workers.Report(session, report, s.core.Now())
		if len(files) < longReport {
			compare(files)
		} else {
			unchecked = append(unchecked, files)
		}
		if pages := unchecked; len(pages) > 0 && (report.GetTicket() > 0 || len(files) == 0) { // the report has ended
			unchecked = nil
			s.wg.Go(func() { compareAll(pages) })
		}
		s.core.Workers.MarkPersistedOn(session, persistedOf(s.core, kept))
		s.tellShares(session, report)
	}
}

// freeOrphans has a worker drop those of files that the namespace does not know any more. Only a leader knows for
// sure, and only after a majority said that it still leads: another leader may have made the file.
func freeOrphans(ctx context.Context, co *core.Core, session *workers.Session, files []int64) {
	unknown := unknownFiles(co, files)
	if len(unknown) == 0 || co.Confirm(ctx) != nil {
		return
	}
	co.Workers.FreeFilesOn(session, unknownFiles(co, unknown))
}

// unknownFiles are those of files that are neither in the namespace nor in the write-back log.
func unknownFiles(co *core.Core, files []int64) (unknown []int64) {
	for _, id := range files {
		if co.Store.OfLaterRecovery(id) {
			continue // this master may be fenced, and not know it yet
		}
		if _, _, err := co.Store.Get(id); metastore.ErrnoOf(err) == syscall.ENOENT && !co.Store.Reserved(id) && !stillNeeded(co, id) {
			unknown = append(unknown, id)
		}
	}
	return unknown
}

// stillNeeded says whether the bytes of a version are needed though no path leads to it.
func stillNeeded(co *core.Core, id int64) bool {
	if co.Store.RecordOf(id, metastore.Put) != nil || co.Store.IsShared(id) {
		return true
	}
	_, is := co.Store.Unnamed(id)
	return is
}

// persistedOf are those of files that are in the under file system: no worker need keep them. That stays so, so whoever knows
// it may say it.
func persistedOf(co *core.Core, files []int64) (needless []int64) {
	for _, id := range files {
		if n, _, err := co.Store.Get(id); err == nil && n.Completed && n.Persistence == metastore.Persisted && !co.Store.Cached(id) {
			needless = append(needless, id)
		} else if u, is := co.Store.Unnamed(id); err != nil && (u.Persistence == metastore.Persisted || !is && co.Store.IsShared(id)) && !co.Store.Cached(id) {
			needless = append(needless, id)
		}
	}
	return needless
}

// Source tells where the bytes of a file come from.
func (s *workersService) Source(ctx context.Context, req *clusterpb.SourceRequest) (*clusterpb.FileSource, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	for range metasync.Tries {
		if source, err := s.source(ctx, req.GetFileId()); source != nil || err != nil {
			return source, err
		}
	}
	return nil, metasync.ChangesTooOften("source", fmt.Sprint("file ", req.GetFileId()))
}

// ownSource describes a file without regard to snapshots. It is nil, without an error, if the file was renamed just now.
func (s *workersService) ownSource(ctx context.Context, file int64) (*clusterpb.FileSource, error) {
	content := s.core.Store.Content(file) // first: when it is gone the file is persisted
	n, path, err := s.core.Store.Get(file)
	if put := s.core.Store.RecordOf(file, metastore.Put); metastore.ErrnoOf(err) == syscall.ENOENT && put != nil {
		n, path = s.core.InodeOfPut(put)
		source := s.core.SourceOf(&n, path, s.core.Store.MountAt(path), put.Name)
		source.Content = content
		return source, nil
	}
	if metastore.ErrnoOf(err) == syscall.ENOENT {
		if source := unnamedSource(ctx, s.core, file, content); source != nil {
			return source, nil
		}
	}
	if metastore.ErrnoOf(err) == syscall.ENOENT && s.core.Store.Reserved(file) {
		return reservedSource(s.core, file), nil
	}
	if err == nil && core.Persisted(n) {
		err = s.core.WithLog(func(l *writeback.Log) error { return l.AwaitPlace(ctx, path) })
	}
	if err != nil {
		return nil, err
	}
	r, err := s.core.Store.Resolve(path)
	switch {
	case err != nil:
		return nil, err
	case n.Dir:
		return nil, metastore.PathError("source", path, syscall.ESTALE)
	case n.Symlink != "":
		return nil, core.LinkError("source", path, n.Symlink)
	case r.Inode == nil || r.Inode.ID != file:
		return nil, nil
	}
	source := s.core.SourceOf(r.Inode, path, r.Mount, r.Rel)
	if !source.Persisted {
		source.Content = content
	}
	return source, nil
}

// A reader waits so long, and looks so often, while the under file system moves what it wants.
const (
	movingWait  = 5 * time.Second
	movingPause = 10 * time.Millisecond
)

// unnamedSource describes a version that is needed though no path leads to it; nil if it is none.
func unnamedSource(ctx context.Context, co *core.Core, file int64, content []byte) *clusterpb.FileSource {
	u, is := co.Store.Unnamed(file)
	for began := time.Now(); u.Moving && time.Since(began) < movingWait && retry.For(ctx, movingPause); {
		u, is = co.Store.Unnamed(file)
	}
	if !is {
		return nil
	}
	source := co.SourceOf(&u.Inode, u.Path, u.Mount, u.Name)
	if !source.Persisted {
		source.Content = content
	}
	return source
}

// Whereabouts tells a worker that was asked for a block which it has not got who has it.
func (s *workersService) Whereabouts(_ context.Context, req *clusterpb.WhereaboutsRequest) (*clusterpb.BlockWhereabouts, error) {
	if _, err := s.core.Leads(); err != nil {
		return nil, err
	}
	if req.GetBlockId() <= 0 {
		return nil, metastore.PathError("whereabouts", fmt.Sprint("block ", req.GetBlockId()), syscall.EINVAL)
	}
	return s.core.Workers.Holders(req.GetBlockId(), s.core.Now()), nil
}

// Loaded takes what a worker tells of an order to load, or to copy.
func (s *workersService) Loaded(_ context.Context, req *clusterpb.LoadedRequest) (*clusterpb.LoadedReply, error) {
	if _, err := s.core.Leads(); err != nil {
		return nil, err
	}
	return &clusterpb.LoadedReply{Stop: !s.jobs.Loaded(req)}, nil
}
