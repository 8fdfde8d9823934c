package master

import (
	"context"

	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/master/core"
)

// reservedSource describes a file that a client writes under a reserved id, for the workers that it writes to.
func reservedSource(co *core.Core, id int64) *clusterpb.FileSource {
	return &clusterpb.FileSource{FileId: id, Path: "a new file", BlockSize: core.RoundBlockSize(0, co.Options.BlockSize), Writing: true}
}

// Reserve gives a client ids for files that it will write.
func (s *writesService) Reserve(ctx context.Context, _ *clusterpb.ReserveRequest) (*clusterpb.ReservedIDs, error) {
	return s.core.Reserve(ctx)
}
