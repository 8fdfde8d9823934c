package snapshots

import (
	"context"
	"path"
	"syscall"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/frozen"
)

// RestoreFile has the store copy a file of a snapshot. It does so only where the store is known to have what the namespace has at the
// target, and on the condition of that version. Everywhere else it answers ENOTSUP, and the caller writes the file.
func (s *Service) RestoreFile(ctx context.Context, req *clusterpb.RestoreFileRequest) (*clusterpb.RestoredFile, error) {
	if err := s.Leader.Confirm(ctx); err != nil {
		return nil, err
	}
	from, err := s.Store.Resolve(req.GetPath())
	if err != nil {
		return nil, err
	}
	if from.Inode == nil || from.Inode.Dir || from.Inode.Symlink != "" || !frozen.IsSnapshot(from.Mount.UFS) {
		return nil, errorf(from.Path, syscall.EINVAL, "%s is no file of a snapshot", from.Path)
	}
	to, err := s.Leader.Stat(ctx, req.GetTarget())
	if err != nil {
		return nil, err
	}
	dir, err := s.Store.Resolve(path.Dir(to.Path))
	if err != nil {
		return nil, err
	}
	source, name := SourceOf(s.Store, from.Mount, from.Rel)
	switch old := to.Inode; {
	case old != nil && old.ID != req.GetReplaces():
		return nil, errorf(to.Path, syscall.EEXIST, "%s has been written meanwhile", to.Path)
	case source.ID != to.Mount.ID, from.Inode.Length == 0, to.Pending, dir.Inode == nil || !dir.Inode.Dir || dir.Inode.Persistence != metastore.Persisted,
		old != nil && (old.Dir || old.Symlink != "" || old.Linked || old.Persistence != metastore.Persisted):
		return nil, errorf(to.Path, syscall.ENOTSUP, "The store cannot copy %s to %s", from.Path, to.Path)
	}
	return &clusterpb.RestoredFile{}, s.Leader.Copy(ctx, ufs.Object{Name: name, Version: ufs.Version(from.Inode.Version)}, to, from.Inode)
}
