package objects

import (
	"context"
	"path"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/internal/writeback"
	"goosefs/wire/clusterpb"
	"goosefs/wire/pb"
)

// DeleteObject removes a file, or the object that a directory is. ENOENT says that there is none.
// Write-back removes only the version that is known, so the call fails unless the under file system tells which it has now.
func (s *Service) DeleteObject(ctx context.Context, req *clusterpb.DeleteObjectRequest) (*clusterpb.ObjectsReply, error) {
	if err := s.Leader.Confirm(ctx); err != nil {
		return nil, err
	}
	c := metastore.Delete{Header: withOperation(s.Leader.Header(), req.GetOperation()), Path: req.GetPath()}
	var r metastore.Resolution
	var err error
	if !s.Leader.Applied(c.OpID) {
		switch r, err = s.lookUpDoomed(ctx, req); {
		case err != nil:
			return nil, err
		case r.Inode == nil || r.Inode.Dir != req.GetDirectory() || !r.Inode.Dir && !isObject(r.Inode):
			return nil, refusal("delete", r.Path, syscall.ENOENT, "There is no object %s", r.Path)
		case req.GetIfMatch() != "" && !matches(r.Inode, req.GetIfMatch()):
			return nil, errCondition("delete", r.Path)
		case req.GetIfMatch() != "" || r.Inode.Dir:
			c.IfID = r.Inode.ID
		}
	}
	switch err = s.Leader.Remove(ctx, c); {
	case err == nil:
		s.removeImplied(ctx, path.Dir(path.Clean(c.Path)))
	case errnoOf(err) == syscall.ESTALE && req.GetIfMatch() != "":
		err = errCondition("delete", c.Path)
	case errnoOf(err) == syscall.ENOTEMPTY && req.GetDirectory(): // it goes with its last file
		if err = nil; r.Inode != nil && r.Inode.Description() != nil {
			err = s.setMark(ctx, r, metastore.SetAttribute{RemoveXattr: []string{metastore.DescriptionXattr}})
			s.removeImplied(ctx, r.Path) // which may have gone just now
		}
	}
	return &clusterpb.ObjectsReply{}, err
}

// lookUpDoomed compares the path of a request with the under file system.
func (s *Service) lookUpDoomed(ctx context.Context, req *clusterpb.DeleteObjectRequest) (metastore.Resolution, error) {
	r, err := s.Store.Resolve(req.GetPath())
	if err == nil && r.Pending && !req.GetDirectory() {
		err = explainParked(r.Path, s.Leader.WithLog(func(l *writeback.Log) error { return l.AwaitComparable(ctx, r) }))
	}
	if err == nil {
		r, err = s.Paths.Stat(ctx, req.GetPath(), Present)
	}
	if err == nil {
		err = s.Rights.Allow(ctx, req) // what was found may belong to another user
	}
	return r, err
}

// removeImplied removes a directory and those above it, below the top one, while they are empty, have nothing of their own, and the caller
// may. What stays is only listed as an empty object, so failures do not count.
func (s *Service) removeImplied(ctx context.Context, dir string) {
	caller := s.Leader.HeaderOf(ctx)
	for ; path.Dir(dir) != "/"; dir = path.Dir(dir) {
		chain, _, whole, err := s.Store.Chain(dir)
		if err != nil || !whole {
			return
		}
		n, parent := &chain[len(chain)-1], &chain[len(chain)-2]
		if n.Children > 0 || !n.Implied(parent, caller.User, caller.Group) || s.Paths.HasSettings(dir) ||
			s.Rights.Allow(ctx, &pb.DeletePRequest{Path: &dir}) != nil ||
			s.Leader.Remove(ctx, metastore.Delete{Header: s.Leader.Header(), Path: dir, IfID: n.ID}) != nil {
			return
		}
	}
}
