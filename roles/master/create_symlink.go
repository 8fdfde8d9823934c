package master

import (
	"context"
	"path"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/internal/metasync"
	"goosefs/roles/master/internal/writeback"
	"goosefs/wire"
	"goosefs/wire/pb"
)

// CreateSymlink makes a symbolic link. An under file system that has links gets it too, unless the write type only caches.
func (s *fileService) CreateSymlink(ctx context.Context, req *pb.CreateSymlinkPRequest) (*pb.CreateSymlinkPResponse, error) {
	if _, err := s.leads(); err != nil {
		return nil, err
	}
	if err := nameable("symlink", req.GetLink()); err != nil {
		return nil, err
	}
	admitted, err := s.admitName(ctx, req.GetLink())
	if err != nil {
		return nil, err
	}
	defer admitted()
	o := req.GetOptions()
	create := metastore.CreateSymlink{
		Header: s.headOf(ctx, o.GetCommonOptions()), Path: req.GetLink(), Target: o.GetTarget(), Mode: modeOf(o.GetMode()), Recursive: o.GetCreateParent(),
	}
	max := metasync.CachedOnly
	if !s.retryCache.applied(create.OpID, s.now()) {
		max = s.maxAgeFor(create.Path, o.GetCommonOptions()) // a file that is only in the under file system so far is in the way as well
	}
	r, err := s.metadata.Stat(ctx, create.Path, max)
	if err != nil {
		return nil, err
	}
	kind := s.writeType(ctx, path.Dir(r.Path), pb.WritePType_CACHE_THROUGH)
	_, err = s.change(ctx, writeback.Change{
		Path: create.Path, Header: create.Header, CacheOnly: !persists(kind) || wire.IsSpecial(create.Target), Wait: writesThrough(kind),
		Touched: r.Missing(),
		Command: func(h metastore.Header) writeback.Command { create.Header = h; return create },
	})
	return &pb.CreateSymlinkPResponse{}, err
}

// GetLinkTarget answers what a symbolic link leads to, as it was given.
func (s *fileService) GetLinkTarget(ctx context.Context, req *pb.GetLinkTargetPRequest) (*pb.GetLinkTargetPResponse, error) {
	if err := s.linearize(ctx); err != nil {
		return nil, err
	}
	r, err := s.metadata.Stat(ctx, req.GetLink(), s.maxAgeFor(req.GetLink(), nil))
	switch {
	case err != nil:
		return nil, err
	case r.Inode == nil:
		return nil, r.Absent("readlink")
	case r.Inode.Symlink == "":
		return nil, &metastore.Error{Text: r.Path + " is not a symbolic link", Err: pathErr("readlink", r.Path, syscall.EINVAL)}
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
		Err:  pathErr("stat", r.Path, syscall.ENOTSUP),
	}
}

// linkError refuses to do with a link what is done with bytes.
func linkError(op, p, target string) error {
	return &metastore.Error{
		Text: p + " is a symbolic link to " + target + ": use the path of its target",
		Err:  pathErr(op, p, syscall.EINVAL),
	}
}
