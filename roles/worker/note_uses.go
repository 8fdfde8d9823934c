package worker

import (
	"context"
	"fmt"
	"io/fs"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

// NoteUses ranks files as read.
func (s *prefetchService) NoteUses(_ context.Context, req *clusterpb.FileIDs) (*clusterpb.UsesNoted, error) {
	if len(req.GetIds()) > wire.MaxUses {
		return nil, &fs.PathError{Op: "note uses", Path: fmt.Sprint(len(req.GetIds()), " files"), Err: syscall.EINVAL}
	}
	for _, id := range req.GetIds() {
		s.worker.cache.Used(id)
		for _, block := range s.worker.writtenBlocks.of(id) {
			s.worker.cache.Used(block)
		}
	}
	return &clusterpb.UsesNoted{}, nil
}
