package objects

import (
	"context"
	"syscall"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/writeback"
	"goosefs/ufs"

	"google.golang.org/protobuf/proto"
)

// DescribeObject tells the headers and tags of a version. Those of an object that did not come by a put are read from its bucket once,
// and then kept with the version.
func (s *Service) DescribeObject(ctx context.Context, req *clusterpb.DescribeObjectRequest) (*clusterpb.DescribedObject, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	if err := s.core.WithLog(func(l *writeback.Log) error { return l.AwaitPlace(ctx, req.GetPath()) }); err != nil {
		return nil, err
	}
	r, err := s.core.Store.Resolve(req.GetPath())
	if err != nil {
		return nil, err
	}
	if !isObject(r.Inode) || r.Inode.ID != req.GetId() {
		return nil, errReplaced(r.Path)
	}
	d, bucket, err := s.describe(ctx, r, req.GetPresent())
	if err != nil {
		return nil, err
	}
	if r.Inode.Description() == nil && d.GetRead() || r.Inode.Description() != nil && !proto.Equal(d, describeObject(r.Inode)) {
		if err := s.keep(ctx, r, d); err != nil {
			s.core.Log.Debug("cannot keep the headers of an object; they are read again", "path", r.Path, "err", err)
		}
	}
	return &clusterpb.DescribedObject{Description: d, Plain: !bucket}, nil
}

// describe adds to the description of a file what its bucket has. With present it asks also for what is known.
func (s *Service) describe(ctx context.Context, r metastore.Resolution, present bool) (d *clusterpb.ObjectDescription, bucket bool, err error) {
	n := r.Inode
	d = describeObject(n)
	headers := n.Description() == nil || present && d.GetRead()
	if n.Persistence != metastore.Persisted || !headers && !present {
		bucket, err = s.bucket(ctx, r.Mount, nil)
		return d, bucket, err
	}
	bucket, err = s.bucket(ctx, r.Mount, func(ctx context.Context, b ufs.HeaderKeeper) error {
		if headers {
			h, err := b.Headers(ctx, ufs.Object{Name: r.Rel, Version: ufs.Version(n.Version)})
			if err != nil {
				return err
			}
			d.Headers, d.Tags, d.Read = map[string][]byte{}, h.Tags, true
			for name, value := range h.Fields {
				d.Headers[name] = []byte(value)
			}
		}
		if !present {
			return nil
		}
		tags, err := b.Tags(ctx, r.Rel)
		if err == nil {
			d.Tags = tags
		} else if ufs.Refused(err) { // it has no tags, or shows none to the mount's keys
			return nil
		}
		return err
	})
	if metastore.ErrnoOf(err) == syscall.ENOENT {
		err = errReplaced(r.Path)
	}
	return d, bucket, err
}

// keep stores the description of a version. Programs see no change of the file.
func (s *Service) keep(ctx context.Context, r metastore.Resolution, d *clusterpb.ObjectDescription) error {
	encoded, err := encodeDescription(r.Path, d)
	if err != nil {
		return err
	}
	_, err = s.core.Propose(ctx, metastore.SetAttribute{
		Header: s.core.Header(), Path: r.Path, IfID: r.Inode.ID, FromSource: true,
		SetXattr: map[string][]byte{metastore.DescriptionXattr: metastore.DescriptionValue(r.Inode.ID, encoded)},
	})
	return err
}
