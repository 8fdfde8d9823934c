package objects

import (
	"context"
	"syscall"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/writeback"
)

// TagObject replaces the tags of a file. If a bucket has the file or is to get it, the call returns when that has the tags.
func (s *Service) TagObject(ctx context.Context, req *clusterpb.TagObjectRequest) (*clusterpb.ObjectsReply, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	r, err := s.lookUpPresent(ctx, req.GetPath(), false, req)
	switch {
	case err != nil:
		return nil, err
	case !isObject(r.Inode):
		return nil, metastore.NewError("tag", r.Path, syscall.ENOENT, "There is no object %s", r.Path)
	case r.Mount.ReadOnly:
		return nil, metastore.NewError("tag", r.Path, syscall.EROFS, "%s is under a readonly mount point %s", r.Path, r.Mount.Path)
	}
	if err := s.core.CheckWritable("write", r.Path, false); err != nil {
		return nil, err
	}
	bucket, err := s.bucket(ctx, r.Mount, nil)
	stored := bucket && r.Inode.Persistence != metastore.NotPersisted
	if err == nil && stored {
		r, err = s.settled(ctx, r)
	}
	if err != nil {
		return nil, err
	}
	d, _, err := s.describe(ctx, r, false)
	if err == nil && stored {
		err = s.core.WithLog(func(l *writeback.Log) error { return l.SetTags(ctx, r, req.GetTags()) })
	}
	if err != nil {
		return nil, err
	}
	d.Tags, d.Put = req.GetTags(), d.GetPut() || !stored // a bucket that gets the file later gets them too
	return &clusterpb.ObjectsReply{}, s.keep(ctx, r, d)
}
