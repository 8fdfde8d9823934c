package master

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/secrets"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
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
		n, path = core.InodeOfPut(s.core.Store, put)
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
	for began := time.Now(); u.Moving && time.Since(began) < movingWait && retry.Sleep(ctx, movingPause); {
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

// source tells where the bytes of an id come from. It is nil, without an error, if the caller has to ask again.
//
// Bytes that a snapshot shares are read by its version, which outlasts changes of the bucket that the namespace has not seen yet. But if the
// live file has moved, that version may expire. Then the live object is used, for as long as the bucket has it.
func (s *workersService) source(ctx context.Context, file int64) (*clusterpb.FileSource, error) {
	own, err := s.ownSource(ctx, file)
	if own == nil && metastore.ErrnoOf(err) != syscall.ENOENT {
		return nil, err
	}
	shared := sharedSource(s.core, file)
	switch {
	case shared == nil:
		return own, err
	case !own.GetPersisted():
		return shared, nil
	case own.GetName() == shared.GetName():
		own.Version = shared.GetVersion()
		return own, nil
	}
	if now, err := s.core.Metadata.Stat(ctx, own.GetPath(), 0); err != nil || now.Pending || now.Inode != nil && now.Inode.ID == file {
		return own, nil
	}
	return shared, nil
}

// sharedSource describes bytes as the newest snapshot has them; nil if none has.
func sharedSource(co *core.Core, content int64) *clusterpb.FileSource {
	for at := range co.Store.SharedAt(content) {
		if r, err := co.Store.Resolve(at); err == nil && r.Inode != nil && r.Inode.Content == content {
			r.Inode.ID = content
			return co.SourceOf(r.Inode, at, r.Mount, r.Rel)
		}
	}
	return nil
}

// Destination tells a worker where a file that a client writes through goes, and begins its upload on request.
// A client names the place itself, so it must be that of an incomplete file whose write type stores it in the source.
func (s *workersService) Destination(ctx context.Context, req *clusterpb.DestinationRequest) (*clusterpb.FileSource, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	mount, known := metastore.Mount{}, false
	for _, m := range s.core.Store.Mounts() {
		if m.ID == req.GetMountId() {
			mount, known = m, true
		}
	}
	// Clients are shown no password, and tell none.
	place := secrets.MaskURI(req.GetUfsPath())
	rel, inside := strings.CutPrefix(place, core.TrimSlash(secrets.MaskURI(mount.UFS))+"/")
	if !known || !inside {
		return nil, notWritten(place)
	}
	if part := s.core.PartDestination(mount, rel); part != nil {
		return part, nil
	}
	r, err := s.core.Store.Resolve(metastore.ChildPath(mount.Path, rel))
	if err != nil {
		return nil, err
	}
	fallsBack := s.core.MayFallBack(r)
	if r.Mount.ID != mount.ID || !core.IsWriteThrough(r) && !fallsBack || r.Mount.ReadOnly {
		return nil, notWritten(place)
	}
	source := s.core.SourceOf(r.Inode, r.Path, r.Mount, r.Rel)
	if !req.GetUpload() { // the worker checks the writer's permissions first
		return source, nil
	}
	err = s.core.WithLog(func(l *writeback.Log) (err error) {
		if fallsBack { // only now has the worker checked the writer's permissions
			if err := s.core.FallBackToSource(ctx, r); err != nil {
				return err
			}
		}
		source.Name, source.Upload, err = l.BeginUpload(ctx, r)
		return err
	})
	if metastore.ErrnoOf(err) == syscall.ESTALE {
		return nil, &metastore.Error{Text: r.Path + " was removed, or replaced, while it was written", Err: metastore.PathError("write", r.Path, syscall.ESTALE)}
	}
	return source, err
}

func notWritten(place string) error {
	return &metastore.Error{
		Text: "No file is being written at " + place + ": create one first, with CACHE_THROUGH or THROUGH",
		Err:  metastore.PathError("write", place, syscall.EPERM),
	}
}

// CommitLocation hears where a client has written a block of a file. Workers report for themselves what they hold, before
// they tell the client that the block is there, so there is nothing to note: what a client says is only checked.
func (s *fileService) CommitLocation(ctx context.Context, req *pb.CommitLocationPRequest) (*pb.CommitLocationPResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	r, err := s.core.Store.Resolve(req.GetPath())
	switch {
	case err != nil:
		return nil, err
	case r.Inode == nil:
		return nil, r.Absent("write")
	case r.Inode.Dir:
		return nil, &metastore.Error{Text: r.Path + " has no blocks: it is not a file", Err: metastore.PathError("write", r.Path, syscall.EINVAL)}
	case req.InodeId != nil && req.GetInodeId() != r.Inode.ID:
		return nil, metastore.PathError("write", r.Path, syscall.ESTALE)
	case req.BlockId != nil && wire.FileID(req.GetBlockId()) != r.Inode.ID:
		return nil, &metastore.Error{Text: fmt.Sprintf("Block %d does not belong to %s", req.GetBlockId(), r.Path), Err: metastore.PathError("write", r.Path, syscall.EINVAL)}
	}
	return &pb.CommitLocationPResponse{}, nil
}
