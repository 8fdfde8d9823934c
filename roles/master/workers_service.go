package master

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/internal/membership"
	"goosefs/roles/master/internal/metasync"
	"goosefs/roles/master/internal/snapshots"
	"goosefs/roles/master/internal/writeback"
	"goosefs/roles/master/workers"
	"goosefs/wire"
	"goosefs/wire/clusterpb"
	"goosefs/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// workersService is what workers call.
type workersService struct {
	clusterpb.UnimplementedWorkersServer
	*Master
}

// Report takes a worker's reports for as long as it lives, and hands it its orders.
func (s *workersService) Report(stream grpc.BidiStreamingServer[clusterpb.WorkerReport, clusterpb.WorkerOrders]) error {
	session := workers.NewSession()
	defer s.registry.CloseSession(session)
	// The worker may have missed that mounts were closed.
	if err := stream.Send(&clusterpb.WorkerOrders{ForgetMounts: s.closedMounts(), Keys: s.checker.Keys()}); err != nil {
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
			if err := stream.Send(s.registry.Notice(session)); err != nil {
				return err
			}
		case <-keysDue.C:
			if err := stream.Send(&clusterpb.WorkerOrders{Keys: s.checker.Keys()}); err != nil {
				return err
			}
		case err := <-received:
			return err
		case <-s.ctx.Done():
			return wire.NotLeader("")
		}
	}
}

func (s *workersService) receive(stream grpc.BidiStreamingServer[clusterpb.WorkerReport, clusterpb.WorkerOrders], session *workers.Session) error {
	for worker := int64(0); ; {
		report, err := stream.Recv()
		if err != nil {
			return err
		}
		if report.GetWorkerId() <= 0 || worker != 0 && worker != report.GetWorkerId() {
			return pathErr("report", report.GetHost(), syscall.EINVAL)
		}
		if id := membership.ClusterName(s.identity.ClusterID); report.GetClusterId() != id {
			return pathErr("report", "cluster "+report.GetClusterId()+" to a master of cluster "+id, syscall.EPERM)
		}
		if report.GetEpoch() > s.identity.Recovery.Epoch {
			s.fence("worker " + report.GetHost())
			return wire.NotLeader("")
		}
		if worker == 0 {
			worker = report.GetWorkerId()
			s.log.Info("worker connected", "worker", report.GetHost(), "id", worker)
		}
		files, kept := s.registry.Report(session, report, s.now())
		s.freeOrphans(stream.Context(), session, files)
		s.registry.MarkPersistedOn(session, s.persistedOf(kept))
		s.settings.pinOn(session, files)
		s.tellShares(session, report)
	}
}

// freeOrphans has a worker drop those of files that the namespace does not know any more. Only a leader knows for
// sure, and only after a majority said that it still leads: another leader may have made the file.
func (m *Master) freeOrphans(ctx context.Context, session *workers.Session, files []int64) {
	unknown := m.unknown(files)
	if len(unknown) == 0 || m.linearize(ctx) != nil {
		return
	}
	m.registry.FreeFilesOn(session, m.unknown(unknown))
}

// unknown are those of files that are neither in the namespace nor in the write-back log.
func (m *Master) unknown(files []int64) (unknown []int64) {
	for _, id := range files {
		if m.store.OfLaterRecovery(id) {
			continue // this master may be fenced, and not know it yet
		}
		if _, _, err := m.store.Get(id); errnoOf(err) == syscall.ENOENT && !m.store.Reserved(id) && !m.needs(id) {
			unknown = append(unknown, id)
		}
	}
	return unknown
}

// needs says whether the bytes of a version are needed though no path leads to it.
func (m *Master) needs(id int64) bool {
	if m.store.RecordOf(id, metastore.Put) != nil {
		return true
	}
	_, is := m.store.Unnamed(id)
	return is
}

// persistedOf are those of files that are in the under file system: no worker need keep them. That stays so, so whoever knows
// it may say it.
func (m *Master) persistedOf(files []int64) (needless []int64) {
	for _, id := range files {
		if n, _, err := m.store.Get(id); err == nil && n.Completed && n.Persistence == metastore.Persisted && !m.store.Cached(id) {
			needless = append(needless, id)
		} else if u, _ := m.store.Unnamed(id); err != nil && u.Persistence == metastore.Persisted && !m.store.Cached(id) {
			needless = append(needless, id)
		}
	}
	return needless
}

// Source tells where the bytes of a file come from.
func (s *workersService) Source(ctx context.Context, req *clusterpb.SourceRequest) (*clusterpb.FileSource, error) {
	if err := s.linearize(ctx); err != nil {
		return nil, err
	}
	for range metasync.Tries {
		if source, err := s.source(ctx, req.GetFileId()); source != nil || err != nil {
			return source, err
		}
	}
	return nil, metasync.ChangesTooOften("source", fmt.Sprint("file ", req.GetFileId()))
}

// source is nil, without an error, if the file was renamed just now.
func (s *workersService) source(ctx context.Context, file int64) (*clusterpb.FileSource, error) {
	content := s.store.Content(file) // first: when it is gone the file is persisted
	n, path, err := s.store.Get(file)
	if put := s.store.RecordOf(file, metastore.Put); errnoOf(err) == syscall.ENOENT && put != nil {
		n, path = s.inodeOfPut(put)
		source := s.sourceOf(&n, path, s.store.MountAt(path), put.Name)
		source.Content = content
		return source, nil
	}
	if errnoOf(err) == syscall.ENOENT {
		if source := s.unnamedSource(ctx, file, content); source != nil {
			return source, nil
		}
	}
	if errnoOf(err) == syscall.ENOENT && s.store.Reserved(file) {
		return s.reservedSource(file), nil
	}
	if err == nil && persisted(n) {
		err = s.withLog(func(l *writeback.Log) error { return l.AwaitPlace(ctx, path) })
	}
	if err != nil {
		return nil, err
	}
	r, err := s.store.Resolve(path)
	switch {
	case err != nil:
		return nil, err
	case n.Dir:
		return nil, pathErr("source", path, syscall.ESTALE)
	case n.Symlink != "":
		return nil, linkError("source", path, n.Symlink)
	case r.Inode == nil || r.Inode.ID != file:
		return nil, nil
	}
	source := s.sourceOf(r.Inode, path, r.Mount, r.Rel)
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
func (m *Master) unnamedSource(ctx context.Context, file int64, content []byte) *clusterpb.FileSource {
	u, is := m.store.Unnamed(file)
	for began := time.Now(); u.Moving && time.Since(began) < movingWait && pause(ctx, movingPause); {
		u, is = m.store.Unnamed(file)
	}
	if !is {
		return nil
	}
	source := m.sourceOf(&u.Inode, u.Path, u.Mount, u.Name)
	if !source.Persisted {
		source.Content = content
	}
	return source
}

// sourceOf describes a file to a worker. name is its place in the under file system.
func (m *Master) sourceOf(n *metastore.Inode, path string, mount metastore.Mount, name string) *clusterpb.FileSource {
	mount, name = snapshots.SourceOf(m.store, mount, name)
	uri, options, locked := m.sources.forWorkers(mount)
	source := &clusterpb.FileSource{
		FileId: n.ID, Path: path, Ufs: uri, Options: options, Name: name, MountId: mount.ID,
		Version: n.Version, Length: n.Length, BlockSize: n.BlockSize, Persisted: persisted(*n),
		Mode: uint32(access.UFSMode(n)), Writing: !n.Completed, Through: !n.Completed && n.Persistence == metastore.ToBePersisted,
	}
	if locked && !source.Persisted && !source.Through { // only the cache has it, which needs no credentials
		source.MountId = 0
	}
	if n.Patched {
		source.Patched, _ = proto.Marshal(&pb.FileInfo{FileId: &n.ID, Path: &path, Length: &n.Length, BlockSizeBytes: &n.BlockSize, Patched: &n.Patched}) // all is optional
	}
	if blocksListed(n) {
		source.Owners = m.registry.Owners(n.ID, n.Length, n.BlockSize, m.options.StripeSize)
	}
	return source
}

// Whereabouts tells a worker that was asked for a block which it has not got who has it.
func (s *workersService) Whereabouts(_ context.Context, req *clusterpb.WhereaboutsRequest) (*clusterpb.BlockWhereabouts, error) {
	if _, err := s.leads(); err != nil {
		return nil, err
	}
	if req.GetBlockId() <= 0 {
		return nil, pathErr("whereabouts", fmt.Sprint("block ", req.GetBlockId()), syscall.EINVAL)
	}
	return s.registry.Holders(req.GetBlockId(), s.now()), nil
}
