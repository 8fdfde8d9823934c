package master

import (
	"context"
	"fmt"
	"path"
	"syscall"

	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
)

// CreateFile makes an incomplete file. Its bytes, if any, go to workers.
func (s *fileService) CreateFile(ctx context.Context, req *pb.CreateFilePRequest) (*pb.CreateFilePResponse, error) {
	if _, err := s.core.Leads(); err != nil {
		return nil, err
	}
	if err := core.Nameable("create", req.GetPath()); err != nil {
		return nil, err
	}
	if size := req.GetOptions().GetBlockSizeBytes(); size > core.MaxBlock {
		return nil, &metastore.Error{Text: fmt.Sprintf("Invalid block size %d: at most %d", size, int64(core.MaxBlock)), Err: metastore.PathError("create", req.GetPath(), syscall.EINVAL)}
	}
	o := req.GetOptions()
	if err := s.core.CheckQuota(ctx, path.Clean(req.GetPath()), 1); err != nil { // rather now than when all is written
		return nil, err
	}
	info, err := s.core.CreateFile(ctx, metastore.CreateFile{
		Header: s.core.HeaderOf(ctx, o.GetCommonOptions()), Path: req.GetPath(), Mode: core.ModeOf(o.GetMode()),
		BlockSize: core.RoundBlockSize(o.GetBlockSizeBytes(), s.core.Options.BlockSize), Recursive: o.GetRecursive(), Persisted: core.WritesThrough(o.GetWriteType()),
	}, o)
	if err != nil {
		return nil, err
	}
	return &pb.CreateFilePResponse{FileInfo: info}, nil
}
