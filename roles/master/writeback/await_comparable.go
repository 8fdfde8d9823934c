package writeback

import (
	"context"
	"syscall"

	"goosefs/metastore"
	"goosefs/ufs"
)

// AwaitComparable returns when a look at the store can tell what a path with pending changes is there. That is at once if the store has nothing
// under its name, and otherwise when it has followed those changes. It fails when a try of them does.
func (l *Log) AwaitComparable(ctx context.Context, r metastore.Resolution) error {
	err := l.Leader.UseSource(r.Mount, func(u ufs.UFS) error {
		_, err := u.Stat(ctx, r.Rel)
		return err
	})
	if errno := ufs.Errno(err); errno == syscall.ENOENT || errno == syscall.ENOTDIR {
		return nil
	} else if err != nil {
		return errorf(r.Path, syscall.EIO, "%v", err)
	}
	return l.AwaitPath(ctx, r.Mount, r.Path)
}
