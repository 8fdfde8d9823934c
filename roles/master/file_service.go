package master

import (
	"context"
	"path"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"goosefs/internal/link"
	"goosefs/internal/namesonly"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/internal/core"
	"goosefs/roles/master/internal/metasync"
	"goosefs/wire"
	"goosefs/wire/pb"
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
	r, err := s.core.Metadata.Stat(ctx, p, s.core.MaxAgeForRead(p, o.LoadMetadataType, o.CommonOptions))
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

// ListStatus streams the children of a directory, by name, all of one state; a file lists itself.
func (s *fileService) ListStatus(req *pb.ListStatusPRequest, stream grpc.ServerStreamingServer[pb.ListStatusPResponse]) error {
	ctx := stream.Context()
	if wire.AsksForKnown(ctx) {
		return s.followerList(ctx, req, stream)
	}
	if err := s.core.Confirm(ctx); err != nil {
		return err
	}
	o := req.GetOptions()
	if o == nil {
		o = &pb.ListStatusPOptions{}
	}
	max := s.core.MaxAgeForRead(req.GetPath(), o.LoadMetadataType, o.CommonOptions)
	if o.GetLoadMetadataOnly() {
		_, r, err := s.core.Metadata.Prepare(ctx, req.GetPath(), max)
		if err == nil && r.Inode == nil {
			err = r.Absent("list")
		}
		return err
	}
	abandoned := s.core.Metadata.BeginListing(req.GetPath(), max)
	if namesonly.Asked(ctx) {
		names, age, err := s.core.Metadata.Names(ctx, req.GetPath(), max)
		if err != nil {
			return err
		}
		if max = age; names != nil {
			return sendNames(req.GetPath(), names, stream.Send)
		}
	}
	l, err := s.core.Metadata.Listing(ctx, req.GetPath(), max)
	if err != nil {
		return err
	}
	if err = s.sendList(&l, stream.Send); err != nil {
		abandoned()
	}
	return err
}

// sendNames sends placeholders for the children of a directory.
func sendNames(dir string, names []metasync.Name, send func(*pb.ListStatusPResponse) error) error {
	pages := &pages{send: send}
	for _, n := range names {
		id := int64(namesonly.Typed)
		if n.MayBeLink {
			id = namesonly.Untyped
		}
		if err := pages.add(&pb.FileInfo{FileId: &id, Name: &n.Name, Path: new(path.Join(dir, n.Name)), Folder: &n.Dir}); err != nil {
			return err
		}
	}
	return pages.flush()
}

// sendList sends the children of a directory, or a file.
func (s *fileService) sendList(l *metastore.Listing, send func(*pb.ListStatusPResponse) error) error {
	if l.Inode == nil {
		return l.Absent("list")
	}
	pages := &pages{send: send}
	if !l.Inode.Dir {
		if err := pages.add(s.core.FileInfo(l.Inode, l.Path, l.Mount, l.UFSPath)); err != nil {
			return err
		}
	}
	for n := range l.Children() {
		if err := pages.add(childInfo(s.core, l, n)); err != nil {
			return err
		}
	}
	return pages.flush()
}

// pageEntries bounds the entries of one message of a listing, besides its bytes.
const pageEntries = 1000

// pages gathers a listing into messages that clients take.
type pages struct {
	send func(*pb.ListStatusPResponse) error
	page pb.ListStatusPResponse
	size int
}

func (p *pages) add(info *pb.FileInfo) error {
	size := proto.Size(info)
	if len(p.page.FileInfos) == pageEntries || p.size+size > wire.MaxReply {
		if err := p.flush(); err != nil {
			return err
		}
	}
	p.page.FileInfos = append(p.page.FileInfos, info)
	p.size += size
	return nil
}

func (p *pages) flush() error {
	if len(p.page.FileInfos) == 0 {
		return nil
	}
	full := &pb.ListStatusPResponse{FileInfos: p.page.FileInfos}
	p.page.FileInfos, p.size = nil, 0
	return p.send(full)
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
