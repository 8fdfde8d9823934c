package core

import (
	"context"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/writeback"
	"goosefs/ufs/frozen"
)

// Unmount waits for the pending changes of the mount, or discards them.
func (co *Core) Unmount(ctx context.Context, c metastore.RemoveMount, discard bool) (lost *clusterpb.DiscardMountReply, err error) {
	if c.Path, err = metastore.CleanPath("unmount", c.Path); err == nil {
		err = co.CheckDiskSpace()
	}
	if err == nil {
		err = co.checkUnmount(c.Path)
	}
	if err != nil {
		return nil, err
	}
	mount := co.Store.MountAt(c.Path)
	err = co.WithLog(func(l *writeback.Log) (err error) {
		lost, err = l.Unmount(ctx, c, discard)
		return err
	})
	if err == nil && mount.Path == c.Path {
		co.Sources.Drop(mount.ID)
		if frozen.IsSnapshot(mount.UFS) { // or the next one of that name would get its pin
			co.Settings.Follow(ctx, c.Path, "")
		}
	}
	return lost, err
}
