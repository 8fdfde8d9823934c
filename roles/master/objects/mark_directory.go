package objects

import (
	"context"
	"strings"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/writeback"

	"google.golang.org/protobuf/proto"
)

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
