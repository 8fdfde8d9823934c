package writeback

import (
	"context"
	"syscall"

	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/link"
)

// fileCopier is a store that copies files by itself.
type fileCopier interface {
	CopyFile(ctx context.Context, from ufs.Object, d ufs.Draft, proceed func() error) (ufs.Info, error)
	Link() *link.Link
}

// CanCopy reports whether the store of a mount can follow a [metastore.CopyStored], and is not known to be failing.
func (l *Log) CanCopy(m metastore.Mount) bool {
	return stopped(m) == nil && l.use(m, func(s store) error {
		if copier, able := s.plain.(fileCopier); able {
			return copier.Link().Status().Err
		}
		return syscall.ENOTSUP
	}) == nil
}

// copyStored has the store make the file of a held put from another one.
func (t *try) copyStored(s store, k *task, d ufs.Draft) (ufs.Info, error) {
	copier, able := s.plain.(fileCopier)
	if !able {
		return ufs.Info{}, judged{syscall.ENOTSUP, refused}
	}
	version, _, err := t.Store.PlannedCopy(k.Record)
	if err != nil {
		return ufs.Info{}, err
	}
	info, err := copier.CopyFile(t.ctx, ufs.Object{Name: k.From, Version: ufs.Version(version)}, d, func() error { return t.confirm(k) })
	if ufs.Errno(err) == syscall.ENOENT && !ufs.Retryable(err) {
		err = judged{err, conflict}
	}
	return info, err
}
