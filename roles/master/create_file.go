package master

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/internal/metasync"
	"goosefs/roles/master/internal/writeback"
	"goosefs/wire/pb"
)

// CreateFile makes an incomplete file. Its bytes, if any, go to workers.
func (s *fileService) CreateFile(ctx context.Context, req *pb.CreateFilePRequest) (*pb.CreateFilePResponse, error) {
	if _, err := s.leads(); err != nil {
		return nil, err
	}
	if err := nameable("create", req.GetPath()); err != nil {
		return nil, err
	}
	if size := req.GetOptions().GetBlockSizeBytes(); size > maxBlock {
		return nil, &metastore.Error{Text: fmt.Sprintf("Invalid block size %d: at most %d", size, int64(maxBlock)), Err: pathErr("create", req.GetPath(), syscall.EINVAL)}
	}
	o := req.GetOptions()
	if err := s.checkQuota(ctx, clean(req.GetPath()), 1); err != nil { // rather now than when all is written
		return nil, err
	}
	info, err := s.createFile(ctx, metastore.CreateFile{
		Header: s.headOf(ctx, o.GetCommonOptions()), Path: req.GetPath(), Mode: modeOf(o.GetMode()),
		BlockSize: roundBlockSize(o.GetBlockSizeBytes(), s.options.BlockSize), Recursive: o.GetRecursive(), Persisted: writesThrough(o.GetWriteType()),
	}, o)
	if err != nil {
		return nil, err
	}
	return &pb.CreateFilePResponse{FileInfo: info}, nil
}

func (s *fileService) createFile(ctx context.Context, create metastore.CreateFile, o *pb.CreateFilePOptions) (*pb.FileInfo, error) {
	admitted, err := s.admitName(ctx, create.Path)
	if err != nil {
		return nil, err
	}
	defer admitted()
	max := metasync.CachedOnly
	if !s.retryCache.applied(create.OpID, s.now()) {
		// A file that is only in the under file system so far is in the way as well. One that will be written there must
		// not replace it, so then what is known is not enough.
		max = s.maxAgeFor(create.Path, o.GetCommonOptions())
		if create.Persisted {
			max = 0
		}
	}
	r, err := s.metadata.Stat(ctx, create.Path, max)
	if err != nil {
		return nil, err
	}
	if persists(o.GetWriteType()) {
		if err := cmp.Or(checkPersistable("create", r), s.checkName("create", r.Path, false)); err != nil {
			return nil, err
		}
	}
	if create.Persisted {
		if err := s.makeParents(ctx, r, create); err != nil {
			return nil, err
		}
	}
	begun := isWriteThrough(r) && s.store.RecordOf(r.Inode.ID, metastore.Upload) != nil
	result, err := s.change(ctx, writeback.Change{
		Path: create.Path, Header: create.Header, CacheOnly: !persists(o.GetWriteType()), Touched: r.Missing(),
		Adds:    o.GetWriteType() == pb.WritePType_ASYNC_THROUGH,
		Command: func(h metastore.Header) writeback.Command { create.Header = h; return create },
	})
	if err != nil {
		return nil, err
	}
	if isWriteThrough(r) && r.Inode.ID != result.Inode.ID {
		s.abandon(ctx, r, begun) // the unfinished copy that it replaces
	}
	r, err = s.store.Resolve(result.Path)
	if err != nil {
		return nil, err
	}
	return s.fileInfo(&result.Inode, result.Path, r.Mount, r.UFSPath), nil
}

// makeParents makes the directories above r in the under file system that it has not got, for from now on they are called persisted.
func (s *fileService) makeParents(ctx context.Context, r metastore.Resolution, c metastore.CreateFile) error {
	missing := len(r.Missing()) - 1
	switch {
	case r.Inode != nil || r.Mount.ID == 0 || r.Mount.ReadOnly || !r.Deepest.Dir:
		return nil // the command says why not
	case missing > 0 && !c.Recursive, missing == 0 && (r.Deepest.Persistence != metastore.NotPersisted || r.Deepest.MountID != 0):
		return nil
	}
	dir := metastore.CreateDirectory{Header: c.Header, Path: path.Dir(r.Path), Recursive: true, AllowExists: true, Persisted: true}
	dir.OpID, r.Path = metastore.OpID{}, dir.Path
	if err := s.mkdir(ctx, dir, r, true); err != nil {
		return fmt.Errorf("cannot make the folder of %s in the under file system: %w", c.Path, err)
	}
	return nil
}

// blockUnit is what workers keep and check as one: a file's blocks are whole ones.
const blockUnit = 64 << 10

// roundBlockSize is the block size of a new file for which a client wants one: a little more, if that is not whole units. Clients go by what
// they are answered. 0 is the default.
func roundBlockSize(wanted, otherwise int64) int64 {
	wanted = cmp.Or(wanted, otherwise)
	if wanted <= 0 || wanted > maxBlock {
		return wanted // the command refuses what is negative
	}
	return (wanted + blockUnit - 1) / blockUnit * blockUnit
}

// maxBlock keeps arithmetic on blocks from overflowing.
const maxBlock = 1 << 50

// writesThrough says whether a write type puts the file into the under file system before it is complete.
func writesThrough(t pb.WritePType) bool {
	return t == pb.WritePType_CACHE_THROUGH || t == pb.WritePType_THROUGH
}
