package master

import (
	"context"
	"path"

	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/access"
)

// SetAcl changes the access control list of a path as the namespace has it. The under file system keeps its own.
func (s *fileService) SetAcl(ctx context.Context, req *pb.SetAclPRequest) (*pb.SetAclPResponse, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	action := req.GetAction()
	if action < pb.SetAclAction_REPLACE || action > pb.SetAclAction_REMOVE_DEFAULT {
		return nil, access.InvalidACL(req.GetPath(), "action", action.String())
	}
	entries, err := access.ParseACL(req.GetPath(), req.GetEntries())
	if err != nil {
		return nil, err
	}
	o := req.GetOptions()
	if err := s.core.CheckWritable("setacl", req.GetPath(), o.GetRecursive()); err != nil {
		return nil, err
	}
	set := metastore.SetACL{
		Header: s.core.HeaderWith(o.GetCommonOptions()), Path: req.GetPath(), Action: metastore.ACLAction(action), Entries: entries, Recursive: o.GetRecursive(),
	}
	if !s.core.Applied(set.OpID) {
		r, err := s.core.Metadata.Stat(ctx, set.Path, s.core.MaxAgeFor(set.Path, o.GetCommonOptions()))
		if err == nil {
			err = s.core.CheckLinksForAttributes(ctx, "setacl", r, set.Recursive)
		}
		if err == nil && set.Recursive {
			err = s.loadTreeToChange(ctx, r, req)
		}
		if err != nil {
			return nil, err
		}
	}
	_, err = s.core.Propose(ctx, set, path.Clean(set.Path))
	return &pb.SetAclPResponse{}, err
}
