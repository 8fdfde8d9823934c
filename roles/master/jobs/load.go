package jobs

import (
	"cmp"
	"context"
	"maps"
	"math"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/paths"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/snapshots"
	"goosefs/roles/master/workers"
)

// loadTask caches the files of a tree.
type loadTask struct {
	*treeJob
	planned *plannedLoad // guarded by the job's lock
}

// plannedLoad is what a load has planned under this leader.
type plannedLoad struct {
	tally  workers.Tally
	newest int64 // the id of the newest file; later ones have come since
	again  bool  // the tree is walked once more, for what did not stay
}

const (
	loadPasses    = 3               // over the tree, at most
	reportsWithin = 2 * time.Second // how long the end of a pass waits for the workers' reports
)

func (t loadTask) find(ctx context.Context, f foundFile) error {
	return t.Rights.Check(ctx, access.Read, f.path)
}

// fetchable reports whether a file has bytes that workers can fetch.
func fetchable(f foundFile) bool {
	return f.inode.Length > 0 && core.Persisted(f.inode) && f.dir.Mount.ID != 0
}

func (t loadTask) plan(f foundFile) (*loadFile, []workers.LoadRange) {
	mount, name := snapshots.SourceOf(t.Store, f.dir.Mount, path.Join(f.dir.Rel, path.Base(f.path)))
	n := &f.inode
	if !fetchable(f) {
		return &loadFile{Path: f.path, Length: n.Length, Again: t.planned.again}, nil
	}
	if !t.planned.again {
		t.planned.newest = max(t.planned.newest, n.ID)
	}
	file := &loadFile{Path: f.path, Length: n.Length, Again: t.planned.again, Info: &clusterpb.FileSource{
		FileId: n.ContentID(), Path: f.path, Name: name, MountId: mount.ID,
		Version: n.Version, Length: n.Length, BlockSize: n.BlockSize, Persisted: true,
	}}
	most := loadLimits{Bandwidth: t.job.Options.Bandwidth}.PieceSize()
	return file, t.Workers.PlanLoadWithin(&t.planned.tally, n.ContentID(), n.Length, n.BlockSize, t.Options.StripeSize, most, int(t.job.Options.Replicas))
}

func (t loadTask) another(p *loadPiece) int64 { return t.anotherExcept(p, p.Others()) }

func (t loadTask) anotherExcept(p *loadPiece, excluded []int64) int64 {
	src := p.File.Info
	return t.Workers.AnotherLoaderOn(t.selectedHosts(), wire.BlockID(src.GetFileId(), p.Range.Off/src.GetBlockSize()), src.GetLength(), p.Worker, excluded)
}

// begin tells of each mount once what all its files need.
func (t loadTask) begin(_ context.Context, m *clusterpb.LoadOrder, pieces []*loadPiece) map[int]error {
	t.mu.Lock()
	m.Held = t.planned.tally.TakeHeld(pieces[0].Worker)
	t.mu.Unlock()
	for _, p := range pieces {
		src := p.File.Info
		m.Pieces = append(m.Pieces, &clusterpb.LoadPiece{Source: src, Offset: p.Range.Off, Length: p.Range.Len})
		if !slices.ContainsFunc(m.Mounts, func(known *clusterpb.FileSource) bool { return known.GetMountId() == src.GetMountId() }) {
			mount, _ := snapshots.SourceOf(t.Store, t.Store.MountAt(p.File.Path), "")
			uri, options, _ := t.Sources.ForWorkers(mount)
			m.Mounts = append(m.Mounts, &clusterpb.FileSource{MountId: src.GetMountId(), Ufs: uri, Options: options})
		}
	}
	return nil
}

func (loadTask) complete(context.Context, []donePiece) {}

// impossible compares what there is to load with what the workers can hold.
func (t loadTask) impossible() error {
	o := t.job.Options
	want := t.bytes.Load() * int64(max(1, o.Replicas))
	if capacity := t.Workers.LoadCapacityOn(t.selectedHosts()); !o.OverCapacity && capacity > 0 && want > capacity {
		return t.errorf(syscall.ENOSPC, "the workers can hold %d bytes, and %s has %d or more: add workers, or load it all the same by -ignoreCap", capacity, t.job.Path, want)
	}
	return nil
}

// finish checks that all files are still cached. It loads again what was evicted, or lost with a worker, and fails if that does
// not help. A job that has failed files says so already.
func (t loadTask) finish(ctx context.Context) error {
	if t.job.Options.OverCapacity || t.progress().Failed > 0 {
		return nil
	}
	for pass, before := 1, int64(math.MaxInt64); ; pass++ {
		missing, all, err := t.uncached(ctx)
		switch {
		case err != nil || missing == 0:
			return err
		case pass == loadPasses || missing >= before:
			return t.errorf(syscall.ENOSPC, "only %d of the %d bytes of %s stayed in the cache: add workers, free or unpin other files, or load it all the same by -ignoreCap", all-missing, all, t.job.Path)
		}
		before = missing
		t.mu.Lock()
		t.planned.tally, t.planned.again = workers.Tally{Hosts: t.selectedHosts()}, true
		t.mu.Unlock()
		if err := t.pass(ctx, fileWalk{Core: t.Core, list: t.job.Options.List}, ""); err != nil {
			return err
		}
	}
}

// uncached adds up the files of the load, and what no worker has of them. It fails if they exceed a share of the cache.
func (t loadTask) uncached(ctx context.Context) (missing, all int64, err error) {
	reports, cancel := context.WithTimeout(ctx, reportsWithin)
	defer cancel()
	_ = t.Workers.RunOnAll(reports, &clusterpb.WorkerOrders{}) // of a silent worker, the last report has to do
	t.mu.Lock()
	newest := t.planned.newest
	t.mu.Unlock()
	demand := paths.NewDemand(t.Settings.Shares())
	err = fileWalk{Core: t.Core, list: t.job.Options.List}.inOrder(ctx, t.job.Path, "", func(f foundFile) error {
		if n := &f.inode; f.err == nil && loadable(n) && fetchable(f) && n.ID <= newest {
			missing, all = missing+t.Workers.UncachedOn(t.selectedHosts(), n.ContentID(), n.Length), all+n.Length
			demand.Add(f.path, n.Length)
		}
		return nil
	})
	if metastore.IsGone(err) {
		return 0, 0, nil
	}
	_, capacity := t.Workers.Loaders()
	if exceeded := demand.Check(capacity); err == nil && exceeded != nil {
		err = t.errorf(syscall.ENOSPC, "%v", exceeded)
	}
	return missing, all, err
}

// StartLoad starts a job that caches the files at and below a path.
func (s *Service) StartLoad(ctx context.Context, req *clusterpb.StartLoadRequest) (*clusterpb.Job, error) {
	if err := s.Confirm(ctx); err != nil {
		return nil, err
	}
	only := req.GetSelection()
	root := cmp.Or(req.GetPath(), only.GetPath())
	err := notNegative("load", root, int64(req.GetReplicas()), int64(req.GetFiles()), int64(req.GetBatch()), req.GetBandwidth(), req.GetExpiresMs())
	if err != nil {
		return nil, err
	}
	age := s.Settings.MaxAgeFor(root, &pb.FileSystemMasterCommonPOptions{SyncIntervalMs: req.SyncIntervalMs})
	r, err := s.Metadata.Stat(ctx, root, age)
	if err != nil {
		return nil, err
	}
	if r.Inode == nil {
		return nil, r.Absent("load")
	}
	if r.Inode.Symlink != "" {
		return nil, core.LinkError("load", r.Path, r.Inode.Symlink)
	}
	if err := s.checkSelection(r.Path, only); err != nil {
		return nil, err
	}
	head := s.HeaderOf(ctx, nil)
	head.User = cmp.Or(s.Actor(ctx), head.User)
	ms := int64(-1)
	if age >= 0 {
		ms = time.Duration(age).Milliseconds()
	}
	return s.start(ctx, metastore.StartJob{Header: head, Kind: metastore.LoadJob, Path: r.Path, Options: metastore.JobOptions{
		Replicas: req.GetReplicas(), Files: req.GetFiles(), Batch: req.GetBatch(), Bandwidth: req.GetBandwidth(), MaxAge: ms,
		OverCapacity: req.GetOverCapacity(), Atomic: req.GetAtomic(), Expires: req.GetExpiresMs(),
		List: string(only.GetList()), Hosts: strings.Join(only.GetHosts(), ","),
	}}, req.GetOperation())
}

// persistTask writes the files of a tree that are only cached to their under file systems.
type persistTask struct{ *treeJob }

func (persistTask) find(context.Context, foundFile) error { return nil }

func (t persistTask) plan(f foundFile) (*loadFile, []workers.LoadRange) {
	return t.planWholeFile(f, core.Persisted(f.inode))
}

func (t persistTask) another(p *loadPiece) int64 {
	return t.Workers.Copier(p.File.Info.GetFileId(), p.Worker)
}

// begin leaves no piece to the workers: the write-back log gives them its own orders.
func (t persistTask) begin(ctx context.Context, order *clusterpb.LoadOrder, pieces []*loadPiece) map[int]error {
	ctx, cancel := context.WithCancel(t.asUser(ctx))
	defer cancel()
	t.sending.Go(func() { // no worker says that the order is still being worked on
		for retry.Sleep(ctx, t.Options.PersistEvery) {
			t.mu.Lock()
			t.mu.load.Hear(order.GetBatch(), t.Now())
			t.mu.Unlock()
		}
	})
	errs := make([]error, len(pieces))
	atOnce(len(pieces), func(i int) { errs[i] = t.persist(ctx, pieces[i].File.Info) })
	return maps.Collect(slices.All(errs))
}

// persist returns when the under file system has a file, or it is not what its path means any more.
func (t persistTask) persist(ctx context.Context, file *clusterpb.FileSource) error {
	if err := t.Rights.Allow(ctx, &pb.ScheduleAsyncPersistencePRequest{Path: &file.Path}); err != nil {
		return err
	}
	return t.Persist(ctx, file.GetPath())
}

func (persistTask) complete(context.Context, []donePiece) {}

func (persistTask) impossible() error { return nil }

func (persistTask) finish(context.Context) error { return nil }

// StartPersist starts a job that writes what is only cached at and below a path to the under file system.
func (s *Service) StartPersist(ctx context.Context, req *clusterpb.StartPersistRequest) (*clusterpb.Job, error) {
	if err := s.Confirm(ctx); err != nil {
		return nil, err
	}
	if err := notNegative("persist", req.GetPath(), int64(req.GetFiles()), int64(req.GetBatch()), req.GetBandwidth()); err != nil {
		return nil, err
	}
	r, err := s.Metadata.Stat(ctx, req.GetPath(), metasync.CachedOnly)
	if err != nil {
		return nil, err
	}
	switch {
	case r.Inode == nil:
		return nil, r.Absent("persist")
	case r.Inode.Symlink != "":
		return nil, core.LinkError("persist", r.Path, r.Inode.Symlink)
	}
	start := metastore.StartJob{Header: s.HeaderOf(ctx, nil), Kind: metastore.PersistJob, Path: r.Path, Options: metastore.JobOptions{
		Files: req.GetFiles(), Batch: req.GetBatch(), Bandwidth: req.GetBandwidth(), MaxAge: -1,
	}}
	start.User = cmp.Or(s.Actor(ctx), start.User)
	return s.start(ctx, start, req.GetOperation())
}
