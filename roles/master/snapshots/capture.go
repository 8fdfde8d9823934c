package snapshots

import (
	"cmp"
	"context"
	"path"
	"slices"
	"sync"
	"syscall"
	"time"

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

// comparison checks a captured tree against the listing in which its versions are looked for. So a tree that is up to date costs no
// second listing. Paths are those below the tree. observe may be called concurrently.
type comparison struct {
	tree string

	mu       sync.Mutex
	expected map[string]expectation
	listed   int // of them
	differs  bool
}

type expectation struct {
	version     string
	modified    int64 // the object's attributes may have changed if it is newer
	dir, listed bool
}

func (c *comparison) expect(rel string, n *metastore.Inode) {
	e := expectation{version: n.Version, modified: n.ModTime, dir: n.Dir}
	if n.Described > 0 {
		e.modified = n.Described
	}
	if rel != "" {
		c.expected[rel] = e
	}
}

// observe takes a current object or directory marker.
func (c *comparison) observe(rel string, is ufs.Info) {
	if excluded(path.Join(c.tree, rel), rel) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for ; rel != ""; rel, is = ufs.Parent(rel), (ufs.Info{Dir: true}) {
		e, known := c.expected[rel]
		if !known || e.dir != is.Dir || !e.dir && (e.version != string(is.Version) || e.modified < is.ModTime.UnixMilli()) {
			c.differs = true
		}
		if c.differs || e.listed {
			return
		}
		e.listed = true
		c.expected[rel] = e
		c.listed++
	}
}

// equal reports whether the listing, which has ended, showed exactly what was expected.
func (c *comparison) equal() bool { return !c.differs && c.listed == len(c.expected) }

// capturePast takes a tree as its bucket had it at an instant. The directory need not exist any more.
func (s *Service) capturePast(ctx context.Context, dir metastore.Resolution, at time.Time, creator metastore.Header) (*capture, error) {
	var entries []ufs.Info
	var undated []string
	err := s.Leader.Read(ctx, dir.Mount, func(ctx context.Context, u ufs.UFS) (err error) {
		b, is := u.(bucket)
		if !is {
			return errorf(dir.Path, syscall.ENOTSUP, "The source of %s keeps no past: only a bucket with versioning does", dir.Path)
		}
		entries, undated, err = b.ListAt(ctx, below(dir.Path, dir.Mount.Path), at)
		return err
	})
	if err != nil {
		return nil, err
	}
	if len(entries) == 0 {
		return nil, errorf(dir.Path, syscall.ENOENT, "The bucket had nothing in %s at %s, or a lifecycle rule has removed it", dir.Path, at.Format(time.RFC3339Nano))
	}
	present, err := s.presentInodes(dir.Path)
	if err != nil {
		return nil, err
	}
	c := &capture{mount: dir.Mount}
	dirs := map[string]rights{"": {Owner: dir.Deepest.Owner, Group: dir.Deepest.Group}}
	for _, e := range entries {
		parent, taken := dirs[ufs.Parent(e.Name)]
		if !taken || excluded(path.Join(dir.Path, e.Name), e.Name) {
			continue
		}
		it := pastItem(e, at)
		if it.rights = pastRights(e, present[e.Name], parent, creator); it.Dir {
			dirs[it.Path] = it.rights
		}
		c.items = append(c.items, it)
	}
	for _, name := range undated {
		if !excluded(path.Join(dir.Path, name), name) {
			c.flaw(name, "may have been deleted before that time: the store does not say when it was")
		}
	}
	return c, nil
}

// presentInodes returns what the namespace knows of a tree, by the paths below it.
func (s *Service) presentInodes(dir string) (map[string]*metastore.Inode, error) {
	tree, err := s.Store.Subtree(dir)
	if err != nil || tree.Inode == nil {
		return nil, err
	}
	present := map[string]*metastore.Inode{}
	walk(tree, func(rel string, n *metastore.Inode) bool {
		if p := path.Join(dir, rel); rel != "" && n.MountID != 0 && !excluded(p, rel) {
			err = errNestedMount(p)
		}
		present[rel] = n
		return true
	})
	return present, err
}

// pastItem returns the item of an entry, without its rights.
func pastItem(e ufs.Info, at time.Time) item {
	a := cmp.Or(e.Attributes, &ufs.Attributes{})
	it := item{Path: e.Name, Dir: e.Dir, Modified: cmp.Or(a.ModTime, e.ModTime, at).UTC(), Xattr: a.Xattr}
	if !wire.IsSpecial(a.Link) {
		it.Link = a.Link
	}
	if it.isFile() {
		it.Size, it.Version = e.Size, string(e.Version)
	}
	return it
}

// pastRights decides the rights of an entry of the past. A bucket may have its mode, and never has more. The rest is that of the inode
// that has the name now. Without one, the entry belongs to its directory's owner if all could read it, and else to the creator.
func pastRights(e ufs.Info, now *metastore.Inode, parent rights, creator metastore.Header) rights {
	a := cmp.Or(e.Attributes, &ufs.Attributes{})
	r, public := rights{Owner: parent.Owner, Group: parent.Group, Mode: 0o644}, uint32(0o444)
	if e.Dir {
		r.Mode, public = 0o755, 0o555
	}
	known := now != nil && now.Dir == e.Dir && (now.Symlink == "") == (a.Link == "")
	if known {
		r = rightsOf(now)
	}
	if a.HasMode && len(r.ACL) == 0 {
		r.Mode = a.Mode
	}
	if !known && r.Mode&public != public {
		r.Owner, r.Group = creator.User, creator.Group
	}
	r.Mode = untrustedMode(r.Mode, e.Dir)
	return r
}
