package jobs

import (
	"context"
	"fmt"
	"path"
	"syscall"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
)

// StartCopy starts a job that copies what is at a path to another one, or moves it there.
func (s *Service) StartCopy(ctx context.Context, req *clusterpb.StartCopyRequest) (*clusterpb.Job, error) {
	if err := s.Confirm(ctx); err != nil {
		return nil, err
	}
	start := metastore.StartJob{Header: s.HeaderOf(ctx, nil), Kind: metastore.CopyJob, Options: metastore.JobOptions{
		Files: req.GetFiles(), Batch: req.GetBatch(), Bandwidth: req.GetBandwidth(), MaxAge: -1,
		Write: metastore.WritePolicy(req.GetWriteType()), DefaultWrite: metastore.WritePolicy(req.GetDefaultWriteType()), Umask: req.GetUmask(),
	}}
	if req.GetMove() {
		start.Kind = metastore.MoveJob
	}
	for _, n := range []int64{int64(req.GetFiles()), int64(req.GetBatch()), req.GetBandwidth(), int64(req.GetWriteType()), int64(req.GetDefaultWriteType())} {
		if n < 0 || n > int64(metastore.WriteNone) && n == int64(req.GetWriteType()) {
			return nil, metastore.PathError("copy", req.GetPath(), syscall.EINVAL)
		}
	}
	age := s.MaxAgeFor(req.GetPath(), &pb.FileSystemMasterCommonPOptions{SyncIntervalMs: req.SyncIntervalMs})
	if age >= 0 {
		start.Options.MaxAge = time.Duration(age).Milliseconds()
	}
	from, err := s.Metadata.Stat(ctx, req.GetPath(), age)
	if err != nil {
		return nil, err
	}
	to, err := s.copyDestination(ctx, from, req.GetTarget())
	if err == nil {
		err = s.canCopy(from, to, req.GetMove())
	}
	if err == nil {
		dir := to.Path
		if !from.Inode.Dir {
			dir = path.Dir(dir)
		}
		err = s.CheckHasSource("copy", to.Path, copyWriteType(s.Core, start.Options, dir))
	}
	if err != nil {
		return nil, err
	}
	start.Path, start.Options.Target = from.Path, to.Path
	return s.start(ctx, start, req.GetOperation())
}

// copyDestination is what is known of the path of a copy. A file goes into a directory that is there.
func (s *Service) copyDestination(ctx context.Context, from metastore.Resolution, target string) (metastore.Resolution, error) {
	if err := core.Nameable("copy", target); err != nil {
		return metastore.Resolution{}, err
	}
	to, err := s.Metadata.Stat(ctx, target, s.MaxAgeFor(target, nil))
	if err == nil && from.Inode != nil && !from.Inode.Dir && to.Inode != nil && to.Inode.Dir {
		return s.Metadata.Stat(ctx, path.Join(to.Path, path.Base(from.Path)), s.MaxAgeFor(target, nil))
	}
	return to, err
}

// canCopy is why a tree cannot be copied, or moved.
func (s *Service) canCopy(from, to metastore.Resolution, move bool) error {
	refused := func(errno syscall.Errno, text string) error {
		return &metastore.Error{Text: text, Err: metastore.PathError("copy", to.Path, errno)}
	}
	switch {
	case from.Inode == nil:
		return from.Absent("copy")
	case from.Inode.Symlink != "":
		return core.LinkError("copy", from.Path, from.Inode.Symlink)
	case to.Path == from.Path || metastore.PathBelow(to.Path, from.Path) || metastore.PathBelow(from.Path, to.Path):
		return refused(syscall.EINVAL, from.Path+" cannot be copied to "+to.Path+": one is inside the other")
	case !to.Deepest.Dir && to.Inode == nil:
		return refused(syscall.ENOTDIR, fmt.Sprintf("Path %q cannot be: %q is no directory.", to.Path, to.DeepestPath))
	case to.Inode != nil && to.Inode.Dir != from.Inode.Dir, to.Inode != nil && !to.Inode.Dir && to.Inode.CopyOf != from.Inode.ID:
		return refused(syscall.EEXIST, to.Path+" already exists")
	case s.ReadOnly(to.Mount):
		return refused(syscall.EROFS, to.Path+" is under a readonly mount point "+to.Mount.Path)
	case !move:
		return nil
	case s.ReadOnly(from.Mount):
		return refused(syscall.EROFS, "Cannot move "+from.Path+": it is under a readonly mount point "+from.Mount.Path+", and would stay there; copy it")
	}
	for _, m := range s.Store.Mounts() {
		if m.Path == from.Path || metastore.PathBelow(m.Path, from.Path) {
			return refused(syscall.EBUSY, "Cannot move "+from.Path+": "+m.Path+" is a mount point; copy it")
		}
	}
	return nil
}
