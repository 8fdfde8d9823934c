package objects

import (
	"cmp"
	"context"
	"path"
	"strings"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/writeback"
	"goosefs/ufs"

	"google.golang.org/protobuf/proto"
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

// MarkDirectory makes an object of a directory.
func (s *Service) MarkDirectory(ctx context.Context, req *clusterpb.MarkDirectoryRequest) (*clusterpb.ObjectsReply, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	age := usualAge
	if req.GetExclusive() {
		age = presentAge
	}
	r, err := s.stat(ctx, req.GetPath(), age)
	if err != nil {
		return nil, err
	}
	description, err := encodeDescription(r.Path, req.GetDescription())
	if err != nil {
		return nil, err
	}
	h := core.WithOperation(s.core.HeaderOf(ctx, nil), req.GetOperation())
	switch {
	case s.core.Applied(h.OpID), r.Inode == nil && req.GetCreate():
		err = s.makeDirectory(ctx, metastore.PutObject{Header: h, Path: r.Path, Description: description, Dir: true, Implies: true}, req.GetExclusive())
	case r.Inode == nil || !r.Inode.Dir:
		err = metastore.NewError("put", r.Path, syscall.ENOTDIR, "%s is not a directory", r.Path)
	case req.GetExclusive():
		err = errCondition("put", r.Path)
	case r.Inode.Description() != nil && proto.Equal(wire.DecodeDescription(r.Inode.Description()), req.GetDescription()):
		// Clients put the markers of all parents again for each directory.
	default:
		err = s.setMark(ctx, r, true, metastore.SetAttribute{
			SetXattr:    map[string][]byte{metastore.DescriptionXattr: metastore.DescriptionValue(r.Inode.ID, description)},
			RemoveXattr: []string{metastore.ImpliedXattr},
		})
	}
	return &clusterpb.ObjectsReply{}, err
}

// makeDirectory makes a directory that is an object. A bucket gets its marker, and none for its parents.
func (s *Service) makeDirectory(ctx context.Context, c metastore.PutObject, wait bool) error {
	storing := s.writeType(ctx, c.Path)
	c.Persist = core.Persists(storing)
	touched := []string{c.Path}
	if !s.core.Applied(c.OpID) {
		r, err := s.lookUpName(ctx, c.Path, metasync.CachedOnly, false)
		if err == nil {
			err = s.core.Rights.Allow(ctx, &pb.CreateDirectoryPRequest{Path: &c.Path})
		}
		if err == nil && c.Persist {
			err = s.core.CheckName("put", c.Path, true)
		}
		if err != nil {
			return err
		}
		touched = r.Missing()
	}
	result, err := s.core.Change(ctx, writeback.Change{
		Path: c.Path, Header: c.Header, CacheOnly: !c.Persist, Touched: touched,
		Command: func(h metastore.Header) writeback.Command { c.Header = h; return c },
	})
	if err != nil || !wait && !core.WritesThrough(storing) {
		return err
	}
	return explainParked(c.Path, s.core.WithLog(func(l *writeback.Log) error { return l.AwaitDir(ctx, result.Inode.ID) }))
}

// setMark gives a directory the attributes by which it is an object, or is none any more. Its bucket gets or loses the marker first.
func (s *Service) setMark(ctx context.Context, dir metastore.Resolution, marked bool, c metastore.SetAttribute) error {
	if !marked || dir.Inode.Description() == nil {
		if err := s.storeMark(ctx, dir, marked); err != nil {
			return err
		}
	}
	c.Path, c.IfID = dir.Path, dir.Inode.ID
	_, err := s.core.Change(ctx, writeback.Change{
		Path: c.Path, Header: s.core.Header(), CacheOnly: true, Touched: []string{c.Path},
		Command: func(h metastore.Header) writeback.Command { c.Header = h; return c },
	})
	return err
}

func (s *Service) storeMark(ctx context.Context, dir metastore.Resolution, marked bool) error {
	if dir.Inode.Persistence == metastore.NotPersisted || dir.Inode.MountID != 0 {
		return nil
	}
	if bucket, err := s.bucket(ctx, dir.Mount, nil); err != nil || !bucket {
		return err
	}
	now, err := s.settled(ctx, dir)
	if err != nil {
		return err
	}
	return s.core.WithLog(func(l *writeback.Log) error { return l.SetMarker(ctx, now, marked) })
}

// settled resolves a path again when its source has it under that name. ESTALE says that something else has the path by then.
func (s *Service) settled(ctx context.Context, r metastore.Resolution) (metastore.Resolution, error) {
	err := s.core.WithLog(func(l *writeback.Log) error {
		if r.Pending || r.Rel != strings.TrimPrefix(strings.TrimPrefix(r.Path, r.Mount.Path), "/") {
			return l.AwaitPath(ctx, r.Mount, r.Path)
		}
		return nil
	})
	if err != nil {
		return r, explainParked(r.Path, err)
	}
	now, err := s.core.Store.Resolve(r.Path)
	if err == nil && (now.Inode == nil || now.Inode.ID != r.Inode.ID) {
		err = errReplaced(r.Path)
	}
	return now, err
}

func errReplaced(p string) error {
	return metastore.NewError("stat", p, syscall.ESTALE, "%s has been replaced or removed", p)
}
