package master

import (
	"context"

	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/master/core"
)

// accessService answers workers that ask about their callers.
type accessService struct {
	clusterpb.UnimplementedAccessServer
	core *core.Core
}

// CheckFile fails unless the user may read, or write, the version of a file.
func (s *accessService) CheckFile(ctx context.Context, req *clusterpb.CheckFileRequest) (*clusterpb.CheckFileReply, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	return &clusterpb.CheckFileReply{}, s.core.Rights.CheckFile(req)
}
