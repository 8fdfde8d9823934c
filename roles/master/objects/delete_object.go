package objects

import (
	"cmp"
	"context"
	"path"
	"syscall"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/writeback"
	"goosefs/ufs"
)

// DeleteObject removes a file, or the object that a directory is. ENOENT says that there is none.
// Write-back removes only the version that is known, so the call fails unless the under file system tells which it has now.
func (s *Service) DeleteObject(ctx context.Context, req *clusterpb.DeleteObjectRequest) (*clusterpb.ObjectsReply, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	c := metastore.Delete{Header: core.WithOperation(s.core.Header(), req.GetOperation()), Path: req.GetPath()}
	if req.GetIfMatch() != "" {
		if err := s.awaitSource(ctx, c.Path); err != nil {
			return nil, err
		}
	}
	var r metastore.Resolution
	var err error
	if !s.core.Applied(c.OpID) {
		if r, err = s.admitDelete(ctx, req, &c); err != nil {
			return nil, err
		}
	}
	err = s.core.Remove(ctx, c)
	switch errno := metastore.ErrnoOf(err); {
	case err == nil:
		s.removeImplied(ctx, path.Dir(path.Clean(c.Path)))
	case (errno == syscall.ESTALE || errno == syscall.ENOENT) && req.GetIfMatch() != "": // another writer came first
		_, err = s.admitDelete(ctx, req, &c)
		err = cmp.Or(err, errOvertaken("delete", c.Path, req.GetIfMatch() == "*"))
	case errno == syscall.ENOTEMPTY && req.GetDirectory():
		err = s.unmark(ctx, r)
	}
	return &clusterpb.ObjectsReply{}, err
}

// admitDelete checks the path and the condition, and has the command fail unless they still hold when it is applied.
func (s *Service) admitDelete(ctx context.Context, req *clusterpb.DeleteObjectRequest, c *metastore.Delete) (metastore.Resolution, error) {
	r, err := s.lookUpPresent(ctx, c.Path, req.GetDirectory(), req)
	switch match := req.GetIfMatch(); {
	case err != nil:
		return r, err
	case r.Inode == nil || r.Inode.Dir != req.GetDirectory() || !r.Inode.Dir && !isObject(r.Inode):
		return r, metastore.NewError("delete", r.Path, syscall.ENOENT, "There is no object %s", r.Path)
	case match != "" && !s.matches(ctx, r, match):
		return r, errCondition("delete", r.Path)
	case match != "" || r.Inode.Dir:
		c.IfID, c.Conditional = r.Inode.ID, !r.Inode.Dir && s.core.Store.Format() >= metastore.ConditionalFormat
	}
	return r, nil
}

// unmark has a directory that is not empty go with its last file.
func (s *Service) unmark(ctx context.Context, dir metastore.Resolution) error {
	if dir.Inode == nil || dir.Inode.MadeForKeys() && dir.Inode.Persistence != metastore.Persisted {
		return nil
	}
	err := s.setMark(ctx, dir, false, metastore.SetAttribute{
		RemoveXattr: []string{metastore.DescriptionXattr}, SetXattr: map[string][]byte{metastore.ImpliedXattr: []byte(metastore.ImpliedValue)},
	})
	s.removeImplied(ctx, dir.Path) // that file may have gone just now
	return err
}

// lookUpPresent compares a path with the under file system, and checks the request again: what is found may belong to another user.
func (s *Service) lookUpPresent(ctx context.Context, p string, directory bool, req any) (metastore.Resolution, error) {
	r, err := s.core.Store.Resolve(p)
	if err == nil && r.Pending && !directory {
		err = explainParked(r.Path, s.core.WithLog(func(l *writeback.Log) error { return l.AwaitComparable(ctx, r) }))
	}
	if err == nil {
		r, err = s.stat(ctx, p, presentAge)
	}
	if err == nil {
		err = s.core.Rights.Allow(ctx, req)
	}
	return r, err
}

// removeImplied removes a directory and those above it, below the top one, while they are empty, have nothing of their own, were not made on
// purpose, and the caller may. What stays is only listed as an empty object, so failures do not count. It goes on above a directory that is
// gone already: a concurrent lookup drops one that the bucket lacks, and leaves its parents.
func (s *Service) removeImplied(ctx context.Context, dir string) {
	caller := s.core.HeaderOf(ctx, nil)
	for ; path.Dir(dir) != "/"; dir = path.Dir(dir) {
		chain, _, whole, err := s.core.Store.Chain(dir)
		if err != nil {
			return
		}
		if !whole {
			continue
		}
		n, parent := &chain[len(chain)-1], &chain[len(chain)-2]
		if n.Children > 0 || !n.Implied(parent, caller.User, caller.Group) || s.core.Settings.SetAt(dir) {
			return
		}
		if s.core.Rights.Allow(ctx, &pb.DeletePRequest{Path: &dir}) != nil || s.madeOnPurpose(ctx, dir) {
			return
		}
		err = s.core.Remove(ctx, metastore.Delete{Header: s.core.Header(), Path: dir, IfID: n.ID})
		if err != nil && metastore.ErrnoOf(err) != syscall.ENOENT {
			return
		}
	}
}

// madeOnPurpose reports whether a directory is more than a part of keys: a bucket tells that by its marker. In doubt it is.
// A marker with attributes outlives [Service.unmark], so then the namespace decides, as it does for other sources.
func (s *Service) madeOnPurpose(ctx context.Context, dir string) bool {
	r, err := s.core.Store.Resolve(dir)
	if err != nil || r.Inode == nil {
		return err != nil
	}
	if r.Inode.Persistence != metastore.Persisted {
		return !r.Inode.MadeForKeys()
	}
	var marker ufs.MarkerKind
	bucket, err := s.bucket(ctx, r.Mount, func(ctx context.Context, b ufs.HeaderKeeper) (err error) {
		marker, err = b.MarkerOf(ctx, r.Rel)
		return err
	})
	switch {
	case err != nil:
		return true
	case !bucket || marker == ufs.AttributeMarker:
		return !r.Inode.MadeForKeys()
	}
	return marker == ufs.PlainMarker
}
