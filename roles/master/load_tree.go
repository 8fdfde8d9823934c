package master

import (
	"context"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
)

// LoadTree brings all that is below a directory into the namespace, if the under file system lists a tree as fast as a
// directory. If not, each directory is to be listed.
func (s *clusterService) LoadTree(ctx context.Context, req *clusterpb.LoadTreeRequest) (*clusterpb.TreeLoaded, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	max := s.core.MaxAgeFor(req.GetPath(), &pb.FileSystemMasterCommonPOptions{SyncIntervalMs: req.SyncIntervalMs})
	defer s.core.BeginSync(ctx, req.GetPath(), max, true)()
	loaded, err := s.core.Metadata.LoadTree(ctx, req.GetPath(), max)
	return &clusterpb.TreeLoaded{Loaded: loaded}, err
}
