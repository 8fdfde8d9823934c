package core

import (
	"context"
	"path"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/metastore"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/writeback"
)

func (co *Core) Remove(ctx context.Context, c metastore.Delete) error {
	if !c.GoosefsOnly && !co.Applied(c.OpID) {
		r, err := co.Metadata.Stat(ctx, c.Path, metasync.AnyAge)
		if err == nil && co.removable(r) {
			err = co.loadToRemove(ctx, &c, r)
		}
		if err != nil {
			return err
		}
	}
	if c.GoosefsOnly {
		if err := co.checkNoneWithheld(ctx, path.Clean(c.Path)); err != nil {
			return err
		}
	}
	err := co.Delete(ctx, c, c.Conditional || co.WaitsForStore(ctx, c.Path))
	switch {
	case err == nil:
		co.Settings.Follow(ctx, c.Path, "")
		wire.TellChangeTime(ctx, c.Time)
	case metastore.ErrnoOf(err) == syscall.ESTALE:
		co.LookAgain(ctx, c.Path) // so that the caller can see what is there, and remove that
	}
	return err
}

// loadToRemove loads what a removal of r takes from the under file system: a link itself, or what is in a directory.
func (co *Core) loadToRemove(ctx context.Context, c *metastore.Delete, r metastore.Resolution) error {
	if err := co.checkLinksForDelete(ctx, *c, r); err != nil {
		return err
	}
	now, err := co.Metadata.Unfollow(ctx, r)
	if err != nil || now.Inode == nil {
		return err
	}
	if c.IfID == r.Inode.ID && now.Inode.Symlink != "" {
		c.IfID = now.Inode.ID
	}
	return co.Metadata.SyncTree(ctx, now, c.Recursive)
}

// Delete applies the command, and drops what the under file system has of a file that was being written through.
func (co *Core) Delete(ctx context.Context, c metastore.Delete, wait bool) error {
	c.PassedLink, _ = co.Store.FollowedLinkAt(path.Dir(path.Clean(c.Path)))
	was, err := co.Store.Resolve(c.Path)
	if err == nil {
		err = co.checkLinksForDelete(ctx, c, was)
	}
	if err != nil {
		return err
	}
	var done func()
	c.Retention, done = co.Protect(ctx, c.Path, c.Recursive)
	defer done()
	if c.Recursive && was.Inode != nil && was.Inode.Dir {
		if err := co.deleteOpenFiles(ctx, c, wait); err != nil {
			return err
		}
	}
	result, err := co.Change(ctx, writeback.Change{
		Path: c.Path, Header: c.Header, Wait: wait, CacheOnly: c.GoosefsOnly, Touched: []string{was.Path},
		Command: func(h metastore.Header) writeback.Command { c.Header = h; return c },
	})
	if err == nil && IsWriteThrough(was) && was.Inode.ID == result.Inode.ID {
		co.abandon(ctx, was.Inode.ID)
	}
	return err
}

// abandon is [writeback.Log.Abandon]. If this master leads no more, the next one finds the record.
func (co *Core) abandon(ctx context.Context, file int64) {
	if t, err := co.Leads(); err == nil {
		t.Writeback.Abandon(ctx, file)
	}
}

// removable says whether the under file system may have something at r, and the namespace may let it go.
func (co *Core) removable(r metastore.Resolution) bool {
	if r.Inode == nil || r.Mount.ID == 0 || co.ReadOnly(r.Mount) || r.Inode.Persistence == metastore.NotPersisted || r.Inode.MountID != 0 {
		return false
	}
	for _, mount := range co.Store.Mounts() {
		if metastore.PathBelow(mount.Path, r.Path) {
			return false
		}
	}
	return true
}

// RemoveUnfinished removes a file, unless it is complete. It says whether it did.
func (co *Core) RemoveUnfinished(ctx context.Context, id int64) (removed bool) {
	n, p, err := co.Store.Get(id)
	if err != nil || n.Completed {
		return false
	}
	err = co.Delete(ctx, metastore.Delete{Header: co.Header(), Path: p, IfID: id, IfIncomplete: true, GoosefsOnly: co.ReadOnly(co.Store.MountAt(p))}, false)
	if errno := metastore.ErrnoOf(err); err != nil && errno != syscall.ENOENT && errno != syscall.ESTALE && ctx.Err() == nil {
		co.Log.Warn("cannot remove an unfinished file", "path", p, "err", err)
	}
	return err == nil
}

// LookAgain compares paths with the under file system, if a refusal there has shown that the namespace is out of date. It says whether
// it could.
func (co *Core) LookAgain(ctx context.Context, paths ...string) bool {
	for _, p := range paths {
		r, err := co.Store.Resolve(p)
		if err != nil {
			return false
		}
		dir := r.Deepest
		if r.Inode != nil {
			dir, _, _ = co.Store.Get(r.Inode.ParentID) // the root has none, and is never out of date
		}
		if dir.ID == 0 || dir.ChildrenLoaded {
			continue
		}
		if _, err := co.Metadata.Stat(ctx, p, 0); err != nil {
			return false
		}
	}
	return true
}
