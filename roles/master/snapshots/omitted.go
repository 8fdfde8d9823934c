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

// FindOmitted reports which of some files, all missing from a snapshot, were in its bucket at its instant. A snapshot is made from listings,
// and a store's pages can skip keys, so a rollback asks this before it deletes. Other sources keep no evidence.
func (s *Service) FindOmitted(ctx context.Context, req *clusterpb.FindOmittedRequest) (*clusterpb.OmittedFiles, error) {
	if err := s.Leader.Confirm(ctx); err != nil {
		return nil, err
	}
	top, err := s.Store.Resolve(req.GetPath())
	if err != nil {
		return nil, err
	}
	if !frozen.IsSnapshot(top.Mount.UFS) || top.Mount.Path == frozen.SnapshotDir {
		return nil, errorf(top.Path, syscall.EINVAL, "%s is in no snapshot", top.Path)
	}
	of := frozen.SnapshotOf(top.Mount.UFS, top.Mount.Options)
	source, dir := SourceOf(s.Store, top.Mount, top.Rel)
	if frozen.IsSnapshot(source.UFS) {
		return nil, errNoSource(top.Mount)
	}
	var names []string
	for _, name := range req.GetNames() {
		p := path.Join(top.Path, string(name))
		if !metastore.PathBelow(p, top.Path) {
			return nil, errorf(top.Path, syscall.EINVAL, "%q is not below %s", name, top.Path)
		}
		names = append(names, path.Join(dir, below(p, top.Path)))
	}
	existed, expiry := make([]bool, len(names)), ""
	err = s.Leader.Read(ctx, source, func(ctx context.Context, u ufs.UFS) (err error) {
		switch b, is := u.(bucket); {
		case is && of.Instant.IsZero():
			existed, err = b.ExistedAround(ctx, names, of.Created)
		case is:
			if existed, err = b.ExistedAt(ctx, names, of.Instant); err == nil {
				expiry, err = b.MayHaveExpired(ctx, names, of.Created.Sub(of.Instant))
			}
		}
		return err
	})
	if err != nil {
		return nil, errorf(top.Path, syscall.EIO, "%v", err)
	}
	return &clusterpb.OmittedFiles{Existed: existed, Expiry: expiry}, nil
}
