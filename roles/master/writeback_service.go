package master

import (
	"bytes"
	"cmp"
	"context"
	"path"
	"slices"
	"strconv"
	"syscall"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/sessions"
	"goosefs/roles/master/writeback"

	"google.golang.org/protobuf/proto"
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
	return s.core.Backlog(ctx, req)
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
	reply, err = core.FromLog(s.core, func(l *writeback.Log) (*clusterpb.ResolveReply, error) {
		return l.Resolve(ctx, p, req.GetKeep())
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
		if err := core.CheckHasSource(s.core.Store, "open", p, s.core.Settings.WriteType(ctx, path.Dir(p), pb.WritePType_MUST_CACHE)); err != nil {
			return nil, err
		}
	}
	reply := &clusterpb.CheckWritesReply{}
	if s.core.Options.ReadOnly { // not even an upload is begun
		return reply, nil
	}
	return reply, s.core.WithLog(func(l *writeback.Log) (err error) {
		if req.GetFile() {
			reply.Refusals, reply.Doubted, err = l.Checks.CheckFile(ctx, p)
		} else {
			reply.Refusals, err = l.Checks.CheckWrites(ctx, p)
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
	return &clusterpb.PersistedReply{}, s.core.WithLog(func(l *writeback.Log) error { return l.Senders.Sent(ctx, req) })
}

// CheckPersistenceDone says whether nothing is left to be persisted.
func (s *fileService) CheckPersistenceDone(ctx context.Context, _ *pb.CheckPersistenceDonePRequest) (*pb.CheckPersistenceDonePResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	report, err := s.core.Backlog(ctx, &clusterpb.BacklogRequest{Path: "/"})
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
	return &clusterpb.PersistedReply{}, s.core.WithLog(func(l *writeback.Log) error { return l.Senders.ConfirmPut(req.GetTicket()) })
}

// Persistence tells how the tries to persist a file went.
func (s *clusterService) Persistence(_ context.Context, req *clusterpb.PersistenceRequest) (*clusterpb.PersistenceTries, error) {
	t, err := s.core.Leads()
	if err != nil {
		return nil, err
	}
	r, err := s.core.Store.Resolve(req.GetPath())
	if err != nil {
		return nil, err
	}
	if r.Inode == nil {
		return nil, r.Absent("persist")
	}
	return t.Writeback.Tries(r.Inode.ID), nil
}

// failedPage is how many files one answer names at most.
const failedPage = 1000

// ListFailedPersistence names the files that could not be persisted at the last try, in the order of their ids. The marker
// of one answer asks for those behind it.
func (s *fileService) ListFailedPersistence(ctx context.Context, req *pb.ListFailedPersistencePRequest) (*pb.ListFailedPersistencePResponse, error) {
	if _, err := s.core.Leads(); err != nil {
		return nil, err
	}
	after := int64(0)
	if m := req.GetMarker(); m != "" {
		var err error
		if after, err = strconv.ParseInt(m, 10, 64); err != nil {
			return nil, &metastore.Error{Text: "Invalid marker " + strconv.Quote(m) + ": want one that an answer had", Err: metastore.PathError("list", m, syscall.EINVAL)}
		}
	}
	paths, ids, err := s.failedPaths(after)
	if err != nil {
		return nil, err
	}
	most := failedPage
	if n := req.GetMaxFilesCount(); n > 0 {
		most = int(min(n, failedPage))
	}
	reply := &pb.ListFailedPersistencePResponse{FailedFiles: paths, Truncated: proto.Bool(len(paths) > most)}
	if len(paths) > most {
		reply.FailedFiles, reply.NextMarker = paths[:most], proto.String(strconv.FormatInt(ids[most-1], 10))
	}
	return reply, nil
}

// droppedWrites compares the mounts' reports of dropped writes with the namespace. That happens only when somebody asks, so no change of
// the namespace pays for it. Package dropped has the whole mechanism.
type droppedWrites struct {
	table *sessions.Table
	store *metastore.Store
}

// at returns the reports at and below a path, with the paths that their files have now. It ends those that are obsolete.
func (d droppedWrites) at(ctx context.Context, dir string, q *clusterpb.DroppedQuery) (found []*clusterpb.DroppedWrite, err error) {
	var obsolete []uint64
	for _, w := range d.table.Drops(ctx, q) {
		path, err := d.pathOf(w)
		switch {
		case err != nil:
			return nil, err
		case path == "":
			obsolete = append(obsolete, w.GetId())
		case metastore.PathWithin(path, dir):
			w.Path = []byte(path)
			found = append(found, w)
		}
	}
	d.table.EndDrops(obsolete)
	return found, nil
}

// pathOf returns where the file of a report is. It is empty if the file has been removed or written anew.
func (d droppedWrites) pathOf(w *clusterpb.DroppedWrite) (string, error) {
	if w.GetNumber() == 0 {
		r, err := d.store.Resolve(string(w.GetPath()))
		if err == nil && r.Inode != nil && r.Inode.Length > 0 {
			return "", nil
		}
		return string(w.GetPath()), nil
	}
	f, err := d.store.File(w.GetNumber())
	switch {
	case metastore.ErrnoOf(err) == syscall.ENOENT:
		return "", nil
	case err != nil:
		return "", err
	case f.Gone || max(f.Emptied, f.Rewritten) > w.GetRevision():
		return "", nil
	}
	return f.Path, nil
}

// list is at with one entry for each file. Without named it leaves out paths, and the reasons, which may have paths.
func (d droppedWrites) list(ctx context.Context, dir string, q *clusterpb.DroppedQuery, named bool) ([]*clusterpb.DroppedWrite, error) {
	reports, err := d.at(ctx, dir, q)
	files := sumByPath(reports)
	if !named {
		for _, f := range files {
			f.Path, f.Reason = nil, ""
		}
	}
	return files, err
}

// sumByPath adds up the reports of each file, and keeps the latest reason.
func sumByPath(reports []*clusterpb.DroppedWrite) (files []*clusterpb.DroppedWrite) {
	slices.SortStableFunc(reports, func(a, b *clusterpb.DroppedWrite) int { return bytes.Compare(a.GetPath(), b.GetPath()) })
	for i, w := range reports {
		if i == 0 || !bytes.Equal(w.GetPath(), reports[i-1].GetPath()) {
			files = append(files, &clusterpb.DroppedWrite{Path: w.GetPath()})
		}
		last := files[len(files)-1]
		last.Bytes, last.Reason = last.Bytes+w.GetBytes(), w.GetReason()
	}
	return files
}

// mostAcknowledged is how many changes and files a reply names.
const mostAcknowledged = 100

// acknowledge ends the reports at and below a path, and adds their files to a reply. It returns when the mounts know.
func (d droppedWrites) acknowledge(ctx context.Context, dir string, reply *clusterpb.ResolveReply) error {
	reports, err := d.at(ctx, dir, nil)
	if err != nil {
		return err
	}
	var ids []uint64
	for _, w := range reports {
		ids = append(ids, w.GetId())
	}
	d.table.Await(ctx, "", d.table.EndDrops(ids))
	for _, f := range sumByPath(reports) {
		reply.Count++
		if reply.Count <= mostAcknowledged {
			path := string(bytes.ToValidUTF8(f.GetPath(), []byte("?")))
			reply.Changes = append(reply.Changes, &clusterpb.LoggedChange{Kind: "write", Path: path, Bytes: f.GetBytes(), Parked: "dropped", Reason: f.GetReason()})
		}
	}
	return nil
}
