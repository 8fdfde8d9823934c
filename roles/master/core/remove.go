package core

import (
	"context"
	"path"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/metastore"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/sessions"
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
		if err := checkNoneWithheld(ctx, co.Store, path.Clean(c.Path)); err != nil {
			return err
		}
	}
	err := co.Delete(ctx, c, c.Conditional || co.Settings.WaitsForStore(ctx, c.Path))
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
	if err := checkLinksForDelete(ctx, co.Store, *c, r); err != nil {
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
		err = checkLinksForDelete(ctx, co.Store, c, was)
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
	if r.Inode == nil || r.Mount.ID == 0 || co.Guard.ReadOnly(r.Mount) || r.Inode.Persistence == metastore.NotPersisted || r.Inode.MountID != 0 {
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
	err = co.Delete(ctx, metastore.Delete{Header: co.Header(), Path: p, IfID: id, IfIncomplete: true, GoosefsOnly: co.Guard.ReadOnly(co.Store.MountAt(p))}, false)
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

// newKeeper makes the sessions of a leadership, and what keeps their open files.
func (co *Core) newKeeper() *sessions.Keeper {
	return &sessions.Keeper{
		Table: sessions.New(co, co.Store.Sessions(), co.Log), Store: co.Store, Log: co.Log,
		Workers: co.Workers, Stripe: co.Options.StripeSize, Repin: co.Settings.Repin,
		Release: func(ctx context.Context, numbers []int64) error {
			_, err := co.ProposeReserved(ctx, metastore.Release{Header: co.Header(), Files: numbers})
			return err
		},
	}
}

// Protect is called before a command that takes a name away, and done after it. It decides whether the file has to be retained.
func (co *Core) Protect(ctx context.Context, p string, tree bool) (r metastore.Retention, done func()) {
	t, done := co.CurrentTerm(), func() {}
	if t == nil || t.Keeper.Table.Len() == 0 {
		return r, done
	}
	r.Retain = true // also if another file has the name by then
	at, err := co.Store.Resolve(p)
	if err != nil || at.Inode == nil || at.Inode.Dir && !tree {
		return r, t.Keeper.Wake
	}
	number := at.Inode.FileNumber()
	except := ""
	if wire.HasDoomed(ctx, number) {
		except = wire.ClientOf(ctx)
	}
	end := t.Keeper.Table.BeginDelete(ctx, except, metastore.File{Inode: *at.Inode, Path: at.Path})
	if t.Keeper.Table.UseOf(number) == sessions.Unused {
		r.Unused = number
		return r, end
	}
	return metastore.Retention{Retain: true}, func() {
		end()
		t.Keeper.Wake()
	}
}

// deleteOpenFiles removes, one by one, the open files below a directory that a command is about to remove.
func (co *Core) deleteOpenFiles(ctx context.Context, c metastore.Delete, wait bool) error {
	t := co.CurrentTerm()
	if t == nil {
		return nil
	}
	if _, err := co.Store.Plan(c); err != nil {
		return nil // the command has the same error
	}
	above := path.Dir(path.Clean(c.Path))
	for _, number := range t.Keeper.Table.OpenFiles() {
		for {
			f, err := co.Store.File(number)
			if err != nil || f.Gone || !metastore.PathBelow(f.Path, path.Clean(c.Path)) || CheckLinks(co.Store, "delete", path.Dir(f.Path), above) != nil {
				break
			}
			one := metastore.Delete{Header: co.Header(), Path: f.Path, GoosefsOnly: c.GoosefsOnly}
			if err := co.Delete(wire.WithLinkScope(ctx, above), one, wait); metastore.ErrnoOf(err) == syscall.ENOENT {
				break
			} else if err != nil {
				return err
			}
		}
	}
	return nil
}

// RecordSessions logs the ids of the sessions.
func (co *Core) RecordSessions(ctx context.Context, ids []uint64) bool {
	_, err := co.ProposeReserved(ctx, metastore.SetSessions{Header: co.Header(), IDs: ids})
	return err == nil
}

// MayBeRead returns the ids of the files that a command replaces or removes, and that a mount may be reading. Mounts report open files
// lazily, so every cached file counts, and the keeper releases those that are not open. The writer of a file has to learn that it is gone.
func (co *Core) MayBeRead(ctx context.Context, c metastore.LoadEntries) (ids []int64) {
	t := co.CurrentTerm()
	if t == nil || t.Keeper.Table.Len() == 0 {
		return nil
	}
	table := t.Keeper.Table
	add := func(n *metastore.Inode) {
		if Persisted(*n) && !n.Weak && !table.HasWriter(n.FileNumber()) && (table.UseOf(n.FileNumber()) == sessions.Open || co.Workers.Holds(n.ID)) {
			ids = append(ids, n.ID)
		}
	}
	var dirs []metastore.File
	check := func(name string, goes func(*metastore.Inode) bool) {
		switch r, _ := co.Store.Resolve(metastore.ChildPath(c.Dir, name)); { // the command refuses an invalid name
		case r.Inode == nil || r.Pending || !goes(r.Inode):
		case r.Inode.Dir:
			dirs = append(dirs, metastore.File{Inode: *r.Inode, Path: r.Path})
		default:
			add(r.Inode)
		}
	}
	for _, e := range c.Entries {
		check(e.Name, func(n *metastore.Inode) bool { return !e.Same(n) })
	}
	for _, g := range c.Gone {
		check(g.Name, func(n *metastore.Inode) bool { return n.ID == g.ID })
	}
	if len(dirs) > 0 {
		brief, cancel := context.WithTimeout(ctx, pollWait)
		defer cancel()
		table.Poll(brief, "", dirs...)
		for _, number := range table.OpenFiles() {
			f, err := co.Store.File(number)
			if err == nil && slices.ContainsFunc(dirs, func(dir metastore.File) bool { return metastore.PathBelow(f.Path, dir.Path) }) {
				add(&f.Inode)
			}
		}
	}
	slices.Sort(ids)
	return ids
}

// pollWait bounds how long a silent mount holds up a lookup.
const pollWait = time.Second
