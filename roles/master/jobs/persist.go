package jobs

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"goosefs/internal/retry"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"
)

// persistTask writes the files of a tree that are only cached to their under file systems.
type persistTask struct{ *treeJob }

func (persistTask) find(context.Context, foundFile) error { return nil }

func (t persistTask) plan(f foundFile) (*loadFile, []loadRange) {
	return t.planWholeFile(f, core.Persisted(f.inode))
}

func (t persistTask) another(p *loadPiece) int64 {
	return t.Workers.Copier(p.File.Info.(*clusterpb.FileSource).GetFileId(), p.Worker)
}

// begin leaves no piece to the workers: the write-back log gives them its own orders.
func (t persistTask) begin(ctx context.Context, order *clusterpb.LoadOrder, pieces []*loadPiece) map[int]error {
	ctx, cancel := context.WithCancel(t.asUser(ctx))
	defer cancel()
	t.sending.Go(func() { // no worker says that the order is still being worked on
		for retry.For(ctx, t.Options.PersistEvery) {
			t.mu.Lock()
			t.mu.load.Hear(order.GetBatch(), t.Now())
			t.mu.Unlock()
		}
	})
	errs := make([]error, len(pieces))
	atOnce(len(pieces), func(i int) { errs[i] = t.persist(ctx, pieces[i].File.Info.(*clusterpb.FileSource)) })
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
