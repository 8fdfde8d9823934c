package jobs

import (
	"context"
	"fmt"
	"path"
	"syscall"

	"goosefs/metastore"
	"goosefs/wire/clusterpb"
)

// StartCopy starts a job that copies what is at a path to another one, or moves it there.
func (s *Service) StartCopy(ctx context.Context, req *clusterpb.StartCopyRequest) (*clusterpb.Job, error) {
	if err := s.Leader.Confirm(ctx); err != nil {
		return nil, err
	}
	start := metastore.StartJob{Header: s.Leader.HeaderOf(ctx), Kind: metastore.CopyJob, Options: metastore.JobOptions{
		Files: req.GetFiles(), Batch: req.GetBatch(), Bandwidth: req.GetBandwidth(), MaxAge: -1,
		Write: metastore.WritePolicy(req.GetWriteType()), DefaultWrite: metastore.WritePolicy(req.GetDefaultWriteType()),
	}}
	if req.GetMove() {
		start.Kind = metastore.MoveJob
	}
	for _, n := range []int64{int64(req.GetFiles()), int64(req.GetBatch()), req.GetBandwidth(), int64(req.GetWriteType()), int64(req.GetDefaultWriteType())} {
		if n < 0 || n > int64(metastore.WriteNone) && n == int64(req.GetWriteType()) {
			return nil, pathErr("copy", req.GetPath(), syscall.EINVAL)
		}
	}
	age := s.Paths.AgeFor(req.GetPath(), req.SyncIntervalMs)
	if age >= 0 {
		start.Options.MaxAge = age.Milliseconds()
	}
	from, err := s.Paths.Stat(ctx, req.GetPath(), age)
	if err != nil {
		return nil, err
	}
	to, err := s.copyDestination(ctx, from, req.GetTarget())
	if err == nil {
		err = s.canCopy(from, to, req.GetMove())
	}
	if err != nil {
		return nil, err
	}
	start.Path, start.Options.Target = from.Path, to.Path
	return s.start(ctx, start, req.GetOperation())
}

// copyDestination is what is known of the path of a copy. A file goes into a directory that is there.
func (s *Service) copyDestination(ctx context.Context, from metastore.Resolution, target string) (metastore.Resolution, error) {
	if err := s.Paths.CheckName("copy", target); err != nil {
		return metastore.Resolution{}, err
	}
	to, err := s.Paths.Stat(ctx, target, s.Paths.AgeFor(target, nil))
	if err == nil && from.Inode != nil && !from.Inode.Dir && to.Inode != nil && to.Inode.Dir {
		return s.Paths.Stat(ctx, path.Join(to.Path, path.Base(from.Path)), s.Paths.AgeFor(target, nil))
	}
	return to, err
}

// canCopy is why a tree cannot be copied, or moved.
func (s *Service) canCopy(from, to metastore.Resolution, move bool) error {
	refused := func(errno syscall.Errno, text string) error {
		return &metastore.Error{Text: text, Err: pathErr("copy", to.Path, errno)}
	}
	switch {
	case from.Inode == nil:
		return from.Absent("copy")
	case from.Inode.Symlink != "":
		return linkError("copy", from.Path, from.Inode.Symlink)
	case to.Path == from.Path || within(to.Path, from.Path) || within(from.Path, to.Path):
		return refused(syscall.EINVAL, from.Path+" cannot be copied to "+to.Path+": one is inside the other")
	case !to.Deepest.Dir && to.Inode == nil:
		return refused(syscall.ENOTDIR, fmt.Sprintf("Path %q cannot be: %q is no directory.", to.Path, to.DeepestPath))
	case to.Inode != nil && to.Inode.Dir != from.Inode.Dir, to.Inode != nil && !to.Inode.Dir && to.Inode.CopyOf != from.Inode.ID:
		return refused(syscall.EEXIST, to.Path+" already exists")
	case s.Paths.ReadOnly(to.Mount):
		return refused(syscall.EROFS, to.Path+" is under a readonly mount point "+to.Mount.Path)
	case !move:
		return nil
	case s.Paths.ReadOnly(from.Mount):
		return refused(syscall.EROFS, "Cannot move "+from.Path+": it is under a readonly mount point "+from.Mount.Path+", and would stay there; copy it")
	}
	for _, m := range s.Store.Mounts() {
		if m.Path == from.Path || within(m.Path, from.Path) {
			return refused(syscall.EBUSY, "Cannot move "+from.Path+": "+m.Path+" is a mount point; copy it")
		}
	}
	return nil
}
