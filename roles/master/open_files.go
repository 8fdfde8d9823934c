package master

import (
	"context"

	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/sessions"
)

// storeBeforeReplacing has the store take a pending file under its present name, if it is to replace an open file and the cache is too small for
// both. Otherwise each would wait for the other: the open file for room in the cache, and the pending one for its name in the store.
func storeBeforeReplacing(ctx context.Context, co *core.Core, next *metastore.Inode, replaced metastore.Resolution) {
	t, old := co.CurrentTerm(), replaced.Inode
	if t == nil || next == nil || old == nil || next.Persistence != metastore.ToBePersisted || next.Length <= metastore.MaxContent {
		return
	}
	if _, capacity := co.Workers.Loaders(); next.Length+old.Length <= capacity-capacity/3 {
		return
	}
	t.Keeper.Table.Poll(ctx, "", metastore.File{Inode: *old, Path: replaced.Path})
	if t.Keeper.Table.UseOf(old.FileNumber()) != sessions.Unused {
		_ = t.Writeback.AwaitFile(ctx, next.ID) // or it stays pending until the open file is closed
	}
}
