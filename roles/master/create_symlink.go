package master

import (
	"context"
	"syscall"

	"goosefs/internal/wire/pb"
	"goosefs/metastore"
)

// GetLinkTarget answers what a symbolic link leads to, as it was given.
func (s *fileService) GetLinkTarget(ctx context.Context, req *pb.GetLinkTargetPRequest) (*pb.GetLinkTargetPResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	r, err := s.core.Metadata.Stat(ctx, req.GetLink(), s.core.MaxAgeFor(req.GetLink(), nil))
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
