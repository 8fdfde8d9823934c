package master

import (
	"context"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/roles/master/access"
	"goosefs/roles/master/core"
	"goosefs/ufs/link"

	"golang.org/x/sync/errgroup"
)

// fileService is GooseFS's service about files for clients. Each operation has a file of its own. What is not built
// answers UNIMPLEMENTED by name.
type fileService struct {
	pb.UnimplementedFileSystemMasterClientServiceServer
	core     *core.Core
	unfenced func(context.Context) bool // see [Master.unfenced]
}

// GetStatus answers what path is.
func (s *fileService) GetStatus(ctx context.Context, req *pb.GetStatusPRequest) (*pb.GetStatusPResponse, error) {
	if wire.AsksForKnown(ctx) {
		return s.followerStatus(ctx, req)
	}
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	info, err := s.status(ctx, req.GetPath(), req.GetOptions())
	if err != nil {
		return nil, err
	}
	access.AddACL(info)
	s.core.InfosGot.Add(1)
	return &pb.GetStatusPResponse{FileInfo: info}, nil
}

func (s *fileService) status(ctx context.Context, p string, o *pb.GetStatusPOptions) (*pb.FileInfo, error) {
	if o == nil {
		o = &pb.GetStatusPOptions{}
	}
	max := s.core.MaxAgeForRead(p, o.LoadMetadataType, o.CommonOptions)
	defer s.core.BeginSync(ctx, p, max, false)()
	r, err := s.core.Metadata.Stat(ctx, p, max)
	if err != nil {
		return nil, err
	}
	if r.Inode == nil {
		return nil, r.Absent("stat")
	}
	if err := resolvable(r, o); err != nil {
		return nil, err
	}
	return s.core.FileInfo(r.Inode, r.Path, r.Mount, r.UFSPath), nil
}

// GetStatusBatch answers what several paths are, in their order. Those that cannot be told are named instead.
func (s *fileService) GetStatusBatch(ctx context.Context, req *pb.GetStatusBatchPRequest) (*pb.GetStatusBatchPResponse, error) {
	if wire.AsksForKnown(ctx) {
		return s.followerStatusBatch(ctx, req)
	}
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	infos := make([]*pb.FileInfo, len(req.GetPaths()))
	lookups := new(errgroup.Group)
	lookups.SetLimit(link.MaxRequests)
	for i, p := range req.GetPaths() {
		lookups.Go(func() error {
			info, err := s.status(ctx, p, req.GetOptions())
			if _, elsewhere := wire.LeaderHint(err); elsewhere || ctx.Err() != nil {
				return err
			}
			infos[i] = info
			return nil
		})
	}
	if err := lookups.Wait(); err != nil {
		return nil, err
	}
	reply := &pb.GetStatusBatchPResponse{}
	for i, info := range infos {
		if info == nil {
			reply.FailedPaths = append(reply.FailedPaths, req.GetPaths()[i])
		} else {
			reply.FileInfos = append(reply.FileInfos, info)
		}
	}
	s.core.InfosGot.Add(int64(len(reply.FileInfos)))
	return reply, nil
}

// CreateDirectory makes a directory.
func (s *fileService) CreateDirectory(ctx context.Context, req *pb.CreateDirectoryPRequest) (*pb.CreateDirectoryPResponse, error) {
	return s.core.CreateDirectory(ctx, req)
}

// CreateSymlink makes a symbolic link.
func (s *fileService) CreateSymlink(ctx context.Context, req *pb.CreateSymlinkPRequest) (*pb.CreateSymlinkPResponse, error) {
	return s.core.CreateSymlink(ctx, req)
}

// CompleteFile gives a file its length.
func (s *fileService) CompleteFile(ctx context.Context, req *pb.CompleteFilePRequest) (*pb.CompleteFilePResponse, error) {
	return s.core.CompleteFile(ctx, req)
}
