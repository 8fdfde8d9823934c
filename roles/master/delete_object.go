package master

import (
	"context"
	"path"
	"slices"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/internal/writeback"
	"goosefs/wire/clusterpb"
	"goosefs/wire/pb"
)

// DeleteObject removes a file, or the object that a directory is. ENOENT says that there is none.
// Write-back removes only the version that is known, so the call fails unless the under file system tells which it has now.
func (s *objectsService) DeleteObject(ctx context.Context, req *clusterpb.DeleteObjectRequest) (*clusterpb.ObjectsReply, error) {
	if err := s.m.linearize(ctx); err != nil {
		return nil, err
	}
	c := metastore.Delete{Header: withOperation(s.m.head(nil), req.GetOperation()), Path: req.GetPath()}
	var r metastore.Resolution
	var err error
	if !s.m.retryCache.applied(c.OpID, s.m.now()) {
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
	switch err = s.files().remove(ctx, c); {
	case err == nil:
		s.removeImplied(ctx, path.Dir(clean(c.Path)))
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
func (s *objectsService) lookUpDoomed(ctx context.Context, req *clusterpb.DeleteObjectRequest) (metastore.Resolution, error) {
	r, err := s.m.store.Resolve(req.GetPath())
	if err == nil && r.Pending && !req.GetDirectory() {
		err = explainParked(r.Path, s.m.withLog(func(l *writeback.Log) error { return l.AwaitComparable(ctx, r) }))
	}
	if err == nil {
		r, err = s.m.metadata.stat(ctx, req.GetPath(), 0)
	}
	if err == nil {
		err = s.m.checker.Allow(ctx, req) // what was found may belong to another user
	}
	return r, err
}

func (s *objectsService) files() *fileService { return &fileService{Master: s.m} }

// removeImplied removes a directory and those above it, below the top one, while they are empty, have nothing of their own, and the caller
// may. What stays is only listed as an empty object, so failures do not count.
func (s *objectsService) removeImplied(ctx context.Context, dir string) {
	caller := s.m.headOf(ctx, nil)
	for ; path.Dir(dir) != "/"; dir = path.Dir(dir) {
		chain, _, whole, err := s.m.store.Chain(dir)
		if err != nil || !whole {
			return
		}
		n, parent := &chain[len(chain)-1], &chain[len(chain)-2]
		if n.Children > 0 || !n.Implied(parent, caller.User, caller.Group) ||
			slices.ContainsFunc(s.m.settings.now().List(), func(set *clusterpb.PathSettings) bool { return set.GetPath() == dir }) ||
			s.m.checker.Allow(ctx, &pb.DeletePRequest{Path: &dir}) != nil ||
			s.files().remove(ctx, metastore.Delete{Header: s.m.head(nil), Path: dir, IfID: n.ID}) != nil {
			return
		}
	}
}
