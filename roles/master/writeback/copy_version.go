package writeback

import (
	"context"
	"syscall"

	"goosefs/metastore"
	"goosefs/ufs"
)

// CopyVersion has the store copy a version of a file over what the namespace knows at a path, for which nothing is pending. The copy is
// one conditional step and needs no record: if the leader is lost, the file is found as any other program's is. ENOTSUP says that the store
// cannot do it, or does not have the version.
func (l *Log) CopyVersion(ctx context.Context, from ufs.Object, target metastore.Resolution) (info ufs.Info, err error) {
	if err := stopped(target.Mount); err != nil {
		return info, err
	}
	to := ufs.Object{Name: target.Rel}
	if target.Inode != nil {
		to.Version = ufs.Version(target.Inode.Version)
	}
	err = l.use(target.Mount, func(s store) (err error) {
		versioner, able := s.plain.(ufs.Versioner)
		if !able {
			return syscall.ENOTSUP
		}
		info, err = versioner.CopyVersion(l.loggingCopies(ctx, target.Mount.ID), from, to)
		return err
	})
	switch ufs.Errno(err) {
	case syscall.ENOTSUP, syscall.ENOENT, syscall.ESTALE, syscall.EINVAL:
		return info, errorf(target.Path, syscall.ENOTSUP, "The store cannot copy to %s: %v", target.Path, err)
	case syscall.EEXIST:
		return info, errorf(target.Path, syscall.EEXIST, "Another program has written %s in the source", target.Path)
	}
	return info, err
}
