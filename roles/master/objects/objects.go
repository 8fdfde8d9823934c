// Package objects is the masters' service for the S3 proxy: it shows files as S3 has them. What must be atomic, such as a conditional
// write, is one command of the metastore.
package objects

import (
	"cmp"
	"context"
	"math"
	"path"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/writeback"
	"goosefs/ufs"

	"google.golang.org/protobuf/proto"
)

// Service implements [clusterpb.ObjectsServer] and [clusterpb.DescriptionsServer].
type Service struct {
	clusterpb.UnimplementedObjectsServer
	clusterpb.UnimplementedDescriptionsServer
	core           *core.Core
	blockSize      int64 // of new files
	abandonedAfter time.Duration
	admitted       admissions
}

// New returns a service that aborts uploads which have got no part for abandonedAfter.
func New(co *core.Core, abandonedAfter time.Duration) *Service {
	return &Service{core: co, blockSize: core.RoundBlockSize(0, co.Options.BlockSize), abandonedAfter: abandonedAfter}
}

// maxDescription is how many bytes the description of an object, an upload or a part may have.
const maxDescription = 16 << 10

func encodeDescription(p string, d *clusterpb.ObjectDescription) ([]byte, error) {
	if size := proto.Size(d); size > maxDescription {
		return nil, metastore.NewError("put", p, syscall.EINVAL, "The description of %s has %d bytes, at most %d are allowed", p, size, maxDescription)
	}
	return proto.Marshal(d)
}

// checkStorable refuses the description of a file that its bucket is to get, and would not take.
func (s *Service) checkStorable(ctx context.Context, p string, d *clusterpb.ObjectDescription) error {
	if !core.Persists(s.writeType(ctx, p)) {
		return nil
	}
	return s.core.WithLog(func(l *writeback.Log) error { return l.Checks.CheckHeaders(ctx, p, d) })
}

func describeObject(n *metastore.Inode) *clusterpb.ObjectDescription {
	return wire.Version{Description: n.Description(), Dir: n.Dir, ID: n.ID, Length: n.Length, CreatedMs: n.CreateTime}.Object()
}

// isObject says whether an inode is a file that S3 clients see.
func isObject(n *metastore.Inode) bool { return n != nil && !n.Dir && n.Completed && n.Symlink == "" }

const (
	presentAge metasync.MaxAge = 0             // the source is asked
	usualAge   metasync.MaxAge = math.MaxInt64 // stands for the age that is set for a path
)

func (s *Service) ageAt(p string, age metasync.MaxAge) metasync.MaxAge {
	if age == usualAge {
		return s.core.Settings.MaxAgeFor(p, nil)
	}
	return age
}

func (s *Service) stat(ctx context.Context, p string, age metasync.MaxAge) (metastore.Resolution, error) {
	return s.core.Metadata.Stat(ctx, p, s.ageAt(p, age))
}

// checkPath refuses an invalid path, and one that lacks the source which the caller's write type needs.
func (s *Service) checkPath(ctx context.Context, p string) error {
	return cmp.Or(core.Nameable("put", p), core.CheckHasSource(s.core.Store, "put", path.Clean(p), s.writeType(ctx, path.Clean(p))))
}

// bucket reports whether the source of a mount is a bucket, and if so calls read, which may be nil.
func (s *Service) bucket(ctx context.Context, mount metastore.Mount, read func(context.Context, ufs.HeaderKeeper) error) (is bool, err error) {
	if mount.ID == 0 {
		return false, nil
	}
	src, err := s.core.Sources.Get(mount)
	if err != nil {
		return false, err
	}
	if _, is = src.Shared.UFS().(ufs.HeaderKeeper); !is || read == nil {
		return is, nil
	}
	return true, src.Call(ctx, func(ctx context.Context, u ufs.UFS) error {
		bucket, is := u.(ufs.HeaderKeeper)
		if !is {
			return metastore.PathError("stat", mount.Path, syscall.EOPNOTSUPP)
		}
		return read(ctx, bucket)
	})
}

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
	if err := s.core.Guard.CheckWritable("write", r.Path, false); err != nil {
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
