package snapshots

import (
	"context"
	"path"
	"slices"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/ufs"
	"goosefs/ufs/frozen"
)

// captureTries is how often a tree is read before its snapshot is made with flaws.
const captureTries = 4

// capture is a tree at one instant, with the versions that its source has of the files.
type capture struct {
	mount       metastore.Mount
	items       []item
	flaws       []string // paths that are not as they were at that instant, each with the reason
	unsettled   bool     // another try may have fewer
	outdated    bool     // the source has changed behind the namespace
	current     bool     // a listing of the bucket has shown the same tree
	unversioned int64
	whyNot      string // the source keeps no versions
}

func (c *capture) flaw(rel, why string) { c.flaws = append(c.flaws, rel+": "+why) }

// captureSettled captures a tree as its source has it now, again if changes got in the way. The namespace is compared with the source
// first, except that for a bucket the first try shows whether that is needed.
func (s *Service) captureSettled(ctx context.Context, dir metastore.Resolution, sync bool) (*capture, error) {
	err := s.Leader.Read(ctx, dir.Mount, func(_ context.Context, u ufs.UFS) error {
		_, is := u.(bucket)
		sync = sync || !is
		return nil
	})
	if err != nil {
		return nil, err
	}
	for try := 1; ; try++ {
		c, err := s.capture(ctx, dir.Path, sync)
		if err == nil && try == 1 && !sync && !c.current {
			c, err = s.capture(ctx, dir.Path, true)
		}
		if err != nil || !c.unsettled || try == captureTries {
			return c, err
		}
		sync = c.outdated
	}
}

// capture reads the tree at one instant. Writers need not pause: what is pending at that instant is waited for afterwards.
func (s *Service) capture(ctx context.Context, dir string, sync bool) (*capture, error) {
	if err := s.Leader.Flush(ctx, dir); err != nil {
		return nil, err
	}
	r, err := s.directory(ctx, dir)
	if err == nil {
		err = s.Leader.LoadTree(ctx, r, sync)
	}
	if err != nil {
		return nil, err
	}
	tree, err := s.Store.Subtree(r.Path)
	if err == nil {
		err = checkDirectory(tree.Resolution, false)
	}
	if err == nil { // the flaws and the list show the caller all names
		err = s.Access.Check(ctx, access.ListTree, r.Path)
	}
	if err == nil {
		err = s.Leader.Flush(ctx, dir)
	}
	if err != nil {
		return nil, err
	}
	c, same := &capture{mount: tree.Mount}, &comparison{tree: r.Path, expected: map[string]expectation{}}
	walk(tree, func(rel string, n *metastore.Inode) (enter bool) {
		if err == nil {
			enter, err = s.take(c, path.Join(r.Path, rel), rel, n)
		}
		if enter && !sync {
			same.expect(rel, n)
		}
		return enter
	})
	if err != nil {
		return nil, err
	}
	c.whyNot, err = s.find(ctx, c.mount, below(r.Path, c.mount.Path), c.items, same.observe, func(it *item, f ufs.Sought) {
		switch {
		case f.Lasting != "":
			it.Version = string(f.Lasting)
		case f.Readable:
			c.unversioned++
		default:
			c.flaw(it.Path, "left out, because the source does not have this version")
			c.unsettled, c.outdated, it.Version = true, true, ""
		}
	})
	c.current = same.equal()
	c.items = slices.DeleteFunc(c.items, func(it item) bool { return it.hasBytes() && it.Version == "" })
	return c, err
}

// excluded reports whether no snapshot has a path, which is rel below the tree.
func excluded(p, rel string) bool {
	return rel != "" && (p == frozen.SnapshotDir || p == frozen.Dir || frozen.IsList(rel))
}

func errNestedMount(p string) error {
	return errorf(p, syscall.EXDEV, "Another source is mounted at %s: a snapshot is of one source, so make one for each", p)
}

// take adds the entry at p to a capture, if it belongs there, and reports whether it has.
func (s *Service) take(c *capture, p, rel string, n *metastore.Inode) (taken bool, err error) {
	switch {
	case excluded(p, rel), wire.IsSpecial(n.Symlink):
		return false, nil
	case rel != "" && n.MountID != 0:
		return false, errNestedMount(p)
	case n.Dir && n.Persistence == metastore.Persisted && !n.ChildrenLoaded:
		c.flaw(rel, "may lack entries, because it appeared while the tree was read")
		c.unsettled = true
	case n.Dir || n.Symlink != "":
	case !n.Completed || n.Withheld:
		c.flaw(rel, "left out, because it is still being written")
		return false, nil
	case n.Length == 0:
	case n.Weak:
		return false, errorf(p, syscall.ENOTSUP, "The source does not tell the versions of %s apart, so a snapshot could show other bytes", p)
	case n.Persistence == metastore.ToBePersisted:
		c.takePending(rel, n, s.stored(n.ID, p))
		return false, nil
	case n.Persistence != metastore.Persisted:
		c.flaw(rel, "left out, because it was written for the cache only; goosefs fs persist stores it")
		return false, nil
	}
	c.items = append(c.items, itemOf(rel, n))
	return true, nil
}

// stored returns the file that has an id, or else the one at a path, if the source has it; nil if it has neither.
func (s *Service) stored(id int64, p string) *metastore.Inode {
	isStored := func(n *metastore.Inode) bool {
		return n != nil && !n.Dir && n.Symlink == "" && n.Completed && n.Persistence == metastore.Persisted
	}
	if n, _, err := s.Store.Get(id); err == nil && isStored(&n) {
		return &n
	}
	if r, err := s.Store.Resolve(p); err == nil && isStored(r.Inode) {
		return r.Inode
	}
	return nil
}

// takePending adds a file that was pending at the instant of the capture.
func (c *capture) takePending(rel string, then, stored *metastore.Inode) {
	switch {
	case stored == nil:
		c.flaw(rel, "left out, because it has not reached the source")
		c.unsettled = true
	case stored.ID != then.ID:
		c.flaw(rel, "is a later version, because it was replaced before it reached the source")
		c.unsettled, c.items = true, append(c.items, itemOf(rel, stored))
	default:
		it := itemOf(rel, then)
		it.Version = stored.Version
		c.items = append(c.items, it)
	}
}

// directory resolves a directory of which there can be a snapshot.
func (s *Service) directory(ctx context.Context, p string) (metastore.Resolution, error) {
	r, err := s.Leader.Stat(ctx, p)
	if err != nil {
		return r, err
	}
	return r, checkDirectory(r, false)
}

func checkDirectory(r metastore.Resolution, mayBeGone bool) error {
	switch {
	case r.Inode == nil && !(mayBeGone && r.Deepest.Dir):
		return r.Absent("snapshot")
	case r.Inode != nil && !r.Inode.Dir:
		return errorf(r.Path, syscall.ENOTDIR, "%s is not a directory", r.Path)
	case r.Mount.ID == 0:
		return errorf(r.Path, syscall.EINVAL, "%s is in no source, and a snapshot copies no data: choose a directory of a mount", r.Path)
	case frozen.IsSnapshot(r.Mount.UFS) || frozen.Is(r.Mount.UFS):
		return errorf(r.Path, syscall.EINVAL, "%s is a snapshot or a frozen state already", r.Path)
	}
	return nil
}
