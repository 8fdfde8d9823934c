package master

import (
	"context"
	"fmt"
	"path"
	"slices"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/sessions"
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
	max := s.core.Settings.MaxAgeForRead(p, o.LoadMetadataType, o.CommonOptions)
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
	if err := s.core.Settings.CheckQuota(ctx, path.Clean(req.GetPath()), 1); err != nil { // rather now than when all is written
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

// GetLinkTarget answers what a symbolic link leads to, as it was given.
func (s *fileService) GetLinkTarget(ctx context.Context, req *pb.GetLinkTargetPRequest) (*pb.GetLinkTargetPResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	r, err := s.core.Metadata.Stat(ctx, req.GetLink(), s.core.Settings.MaxAgeFor(req.GetLink(), nil))
	switch {
	case err != nil:
		return nil, err
	case r.Inode == nil:
		return nil, r.Absent("readlink")
	case r.Inode.Symlink == "":
		return nil, &metastore.Error{Text: r.Path + " is not a symbolic link", Err: metastore.PathError("readlink", r.Path, syscall.EINVAL)}
	}
	return &pb.GetLinkTargetPResponse{Target: &r.Inode.Symlink}, nil
}

// resolvable refuses to answer what a link leads to in place of the link: that is for clients to ask, who know where what
// is not in the namespace would be.
func resolvable(r metastore.Resolution, o *pb.GetStatusPOptions) error {
	if !o.GetResolveLink() || r.Inode.Symlink == "" {
		return nil
	}
	return &metastore.Error{
		Text: r.Path + " is a symbolic link to " + r.Inode.Symlink + ", which masters do not resolve: request that path",
		Err:  metastore.PathError("stat", r.Path, syscall.ENOTSUP),
	}
}

// MakeDirectory is CreateDirectory that answers with the directory. The answer is empty if that is gone again.
func (s *writesService) MakeDirectory(ctx context.Context, req *pb.CreateDirectoryPRequest) (*pb.GetStatusPResponse, error) {
	if _, err := s.CreateDirectory(ctx, req); err != nil {
		return nil, err
	}
	grantNew(ctx, s.core, req.GetPath())
	return s.describeChanged(req.GetPath(), true), nil
}

// describeChanged tells a caller what its change has left at a path; nothing if another kind of entry, or none, is there by now.
func (s *fileService) describeChanged(path string, dir bool) *pb.GetStatusPResponse {
	r, err := s.core.Store.Resolve(path)
	if err != nil || r.Inode == nil || r.Inode.Dir != dir {
		return &pb.GetStatusPResponse{}
	}
	info := s.core.FileInfo(r.Inode, r.Path, r.Mount, r.UFSPath)
	access.AddACL(info)
	return &pb.GetStatusPResponse{FileInfo: info}
}

// Remove removes a path and its blocks, and has the under file system follow unless told not to. Of a directory all that is below it
// is looked up first: only what the namespace knows is removed there, unless the caller says unchecked.
func (s *fileService) Remove(ctx context.Context, req *pb.DeletePRequest) (*pb.DeletePResponse, error) {
	if _, err := s.core.Leads(); err != nil {
		return nil, err
	}
	o := req.GetOptions()
	err := s.core.Remove(ctx, metastore.Delete{
		Header: s.core.HeaderWith(o.GetCommonOptions()), Path: req.GetPath(), Recursive: o.GetRecursive(), GoosefsOnly: o.GetGoosefsOnly(),
		Unchecked: o.GetUnchecked() && !o.GetGoosefsOnly(),
	})
	if metastore.ErrnoOf(err) == syscall.ESTALE { // at which a kernel looks the name up again, and removes the other program's version
		err = &metastore.Error{Text: err.Error(), Err: metastore.PathError("delete", req.GetPath(), syscall.EBUSY)}
	}
	return &pb.DeletePResponse{}, err
}

// storeBeforeReplacing has the store take a pending file under its present name, if it is to replace an open file and the cache is too small for
// both. Otherwise each would wait for the other: the open file for room in the cache, and the pending one for its name in the store.
func storeBeforeReplacing(ctx context.Context, co *core.Core, next *metastore.Inode, replaced metastore.Resolution) {
	t, old := co.CurrentTerm(), replaced.Inode
	if t == nil || next == nil || old == nil || next.Persistence != metastore.ToBePersisted || next.Length <= metastore.MaxContent {
		return
	}
	if _, capacity := co.Workers.Loaders(); next.Length+old.Length <= capacity-capacity/3 {
		return
	}
	t.Keeper.Table.Poll(ctx, "", metastore.File{Inode: *old, Path: replaced.Path})
	if t.Keeper.Table.UseOf(old.FileNumber()) != sessions.Unused {
		_ = t.Writeback.AwaitFile(ctx, next.ID) // or it stays pending until the open file is closed
	}
}

// CheckAccess says whether the caller has rights of a path. While permissions are off, everybody has all rights of what exists.
// While they are on, package access checks the call.
func (s *fileService) CheckAccess(ctx context.Context, req *pb.CheckAccessPRequest) (*pb.CheckAccessPResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	r, err := s.core.Metadata.Stat(ctx, req.GetPath(), s.core.Settings.MaxAgeFor(req.GetPath(), req.GetOptions().GetCommonOptions()))
	if err == nil && r.Inode == nil {
		err = r.Absent("access")
	}
	return &pb.CheckAccessPResponse{}, err
}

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

// mostInconsistent is how many paths one answer names.
const mostInconsistent = 10_000

// CheckConsistency names what the namespace knows otherwise than the under file system has it, at a path and below. It
// changes nothing. What was never listed is not missed.
func (s *fileService) CheckConsistency(ctx context.Context, req *pb.CheckConsistencyPRequest) (*pb.CheckConsistencyPResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	r, err := s.core.Metadata.Stat(ctx, req.GetPath(), metasync.AnyAge)
	if err != nil {
		return nil, err
	}
	if r.Inode == nil {
		return nil, r.Absent("check")
	}
	var wrong []string
	err = s.core.Metadata.Check(ctx, r, func(p string) error {
		if len(wrong) == mostInconsistent {
			return metastore.NewError("check", p, syscall.E2BIG,
				"More than 10000 paths are inconsistent: check smaller directories, or bring all up to date by goosefs fs loadMetadata -R -F")
		}
		wrong = append(wrong, p)
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.Sort(wrong)
	return &pb.CheckConsistencyPResponse{InconsistentPaths: wrong}, nil
}
