package master

import (
	"context"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
)

// sourcesService tells workers where many files come from. Only superusers may call it: the answers have the mounts' credentials.
type sourcesService struct {
	clusterpb.UnimplementedFileSourcesServer
	workers *workersService
}

// FindSources describes those of the files that are in their under file system.
func (s *sourcesService) FindSources(ctx context.Context, req *clusterpb.FileIDs) (*clusterpb.FoundSources, error) {
	if len(req.GetIds()) > wire.MaxPrefetch {
		return nil, metastore.PathError("source", "too many files", syscall.EINVAL)
	}
	if err := s.workers.core.Confirm(ctx); err != nil {
		return nil, err
	}
	found := &clusterpb.FoundSources{}
	for _, id := range req.GetIds() {
		if source, err := s.workers.source(ctx, id); err == nil && source.GetPersisted() {
			found.Sources = append(found.Sources, source)
		}
	}
	return found, ctx.Err()
}
