package objects

import (
	"cmp"
	"context"
	"math"
	"path"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"
	"goosefs/ufs"
)

const (
	presentAge metasync.MaxAge = 0             // the source is asked
	usualAge   metasync.MaxAge = math.MaxInt64 // stands for the age that is set for a path
)

func (s *Service) ageAt(p string, age metasync.MaxAge) metasync.MaxAge {
	if age == usualAge {
		return s.core.MaxAgeFor(p, nil)
	}
	return age
}

func (s *Service) stat(ctx context.Context, p string, age metasync.MaxAge) (metastore.Resolution, error) {
	return s.core.Metadata.Stat(ctx, p, s.ageAt(p, age))
}

// checkPath refuses an invalid path, and one that lacks the source which the caller's write type needs.
func (s *Service) checkPath(ctx context.Context, p string) error {
	return cmp.Or(core.Nameable("put", p), s.core.CheckHasSource("put", path.Clean(p), s.writeType(ctx, path.Clean(p))))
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
