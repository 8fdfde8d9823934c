package metastore

import (
	"cmp"
	"maps"
	"slices"
	"syscall"
)

// LoadEntries tells what the leader read of a UFS directory: a page of its
// entries, and names that it looked for and did not find. What is only cached
// (NotPersisted, ToBePersisted), mount points and what the UFS has yet to follow are never
// touched by it.
//
//	unknown name                     → a new inode, Persisted and complete
//	known, same kind, same version   → a file's SyncTime
//	known file, other version        → a new file id with the new attributes
//	known as the other kind          → replaced
//	gone, and still the id it was    → removed
//
// A directory that is replaced or gone but holds something that is only cached,
// or a mount point, loses the rest and stays, NotPersisted.
//
// The directory gets a new time if names have come or gone.
//
// Its Result has the directory's Inode, the removed files (old ids of changed
// ones among them), and how many entries Changed.
type LoadEntries struct {
	Header
	Dir       string
	DirID     int64 // ESTALE, and nothing done, if Dir is no longer this one
	Entries   []Entry
	Gone      []Gone
	Final     bool  // with this all of the directory has been read
	BlockSize int64 // of new files; 0: the store's
	// Retain has the ids of files that programs may be reading, in rising order. Those that are replaced or gone are kept until [Release].
	Retain []int64
	// SourceRights says that the modes and owners of the entries are the UFS's own, so it would report them again.
	SourceRights bool
	// OtherNames says that the UFS has other names than the leader has shown of the directory, without loading it.
	OtherNames bool
}

// Entry is one entry of a UFS directory. Mode 0 and no Owner or Group mean that
// the UFS has no such thing: a known inode keeps its own, a new one gets 0644 or
// 0755 and the directory's. ModTime 0 becomes the time of the command.
type Entry struct {
	Name     string
	Dir      bool
	Length   int64
	ModTime  int64
	Mode     uint32
	Owner    string
	Group    string
	Version  string `pb:"ObjectVersion"`
	Weak     bool
	Archived bool // it gets [ArchivedXattr]

	FollowedLink string // see [Inode]

	// Described is that of the [Inode]. If it is 0, the attributes were not read, and a known inode keeps its own.
	Described  int64
	Attributes *EntryAttributes // nil: it has none
}

// ArchivedXattr marks a file that its UFS may refuse to read or copy.
const ArchivedXattr = "goosefs.archived"

// Gone is a known entry that the UFS does not have.
type Gone struct {
	Name string
	ID   int64
}

// Encode is the command as the log holds it.
func (c LoadEntries) Encode() []byte { return encode(c) }

func (c LoadEntries) name() string { return "load" }

func (c LoadEntries) apply(t *tree) (*Result, error) {
	f, err := t.existing(c.name(), c.Dir)
	if err != nil {
		return nil, err
	}
	if err := c.allowed(f); err != nil {
		return nil, err
	}
	mount := t.s.mounts.nearest(f.path)
	log := t.log().of(mount.ID)
	if mount.Vacated(f.path) || log.locate(relative(f.path, mount.Path)).unstored {
		return &Result{Inode: *f.inode, Path: f.path}, nil // what was found there is another directory's
	}
	// settled says whether what the UFS has of a name counts; going, that it would take the known entry away.
	settled := func(name string, going bool) bool {
		if len(mount.Intents) == 0 && log.empty() {
			return true
		}
		p := ChildPath(f.path, name)
		at := log.locate(relative(p, mount.Path))
		return !mount.Vacated(p) && !mount.Arriving(p) && !at.pending && !(going && (at.changesBelow || at.moving != 0))
	}
	if len(c.Entries) > 0 || c.Final {
		t.persistUp(f.inode.ID) // the UFS has the directory
	}
	l := loading{tree: t, path: f.path, dir: t.inode(f.inode.ID), blockSize: cmp.Or(c.BlockSize, t.s.options.BlockSize)}
	l.maybeOpen, l.sourceRights, l.namesChanged = c.Retain, c.SourceRights, c.OtherNames
	for _, g := range c.Gone {
		if n := t.child(l.dir.ID, g.Name); n != nil && n.ID == g.ID && settled(g.Name, true) {
			l.drop(n)
		}
	}
	for _, e := range c.Entries {
		if old := t.child(l.dir.ID, e.Name); settled(e.Name, old != nil && (old.Dir != e.Dir || old.FollowedLink != e.FollowedLink)) {
			l.enter(e)
		}
	}
	dir := *l.dir
	dir.Children += l.children
	if c.Final {
		dir.ChildrenLoaded, dir.SyncTime = true, t.header.Time
	}
	if l.namesChanged {
		t.touchFound(&dir)
	}
	if c.Final || l.changed > 0 || l.namesChanged {
		t.update(&dir)
	}
	return &Result{Inode: dir, Path: f.path, Changed: l.changed}, nil
}

func (c LoadEntries) allowed(f found) error {
	switch {
	case f.inode.ID != c.DirID:
		return errStale(c.name(), f.path, f.inode.ID, c.DirID)
	case !f.inode.Dir:
		return errNotDir(c.name(), f.path, f.path)
	case c.BlockSize < 0:
		return errorf(c.name(), f.path, syscall.EINVAL, "Invalid block size %d", c.BlockSize)
	}
	for _, e := range c.Entries {
		if !validName(e.Name) {
			return errorf(c.name(), f.path, syscall.EINVAL, "%q cannot be a name in %s", e.Name, f.path)
		}
		if e.Length < 0 || e.link() != "" && e.Length != int64(len(e.link())) {
			return errorf(c.name(), f.path, syscall.EINVAL, "Invalid length %d of %q in %s", e.Length, e.Name, f.path)
		}
	}
	return nil
}

// loading is a LoadEntries under way.
type loading struct {
	*tree
	path         string
	dir          *Inode
	blockSize    int64
	children     int64 // by how many their number changed
	changed      int64
	namesChanged bool // some have come or gone, and are not just read for the first time

	maybeOpen    []int64 // see [LoadEntries.Retain]
	sourceRights bool
}

// enter makes an entry known.
func (l *loading) enter(e Entry) {
	old := l.child(l.dir.ID, e.Name)
	switch {
	case old == nil:
		l.add(e)
	case old.MountID != 0 || old.unpersisted():
	case old.Dir != e.Dir, e.retargets(old):
		if l.drop(old) {
			l.add(e)
		}
	case old.FollowedLink != e.FollowedLink && e.Same(old):
		l.markLink(old, e)
		l.enter(e)
	case e.Dir && old.SyncTime == Unverified:
		l.unload(old.ID)
	case e.Dir && e.Described == 0: // its own listing is compared when it is loaded
	case e.Dir || e.is(old):
		l.refresh(old, e)
	default:
		l.replace(old, e)
	}
}

// is: the file is the one that is known. Where there is no version the time
// has to tell, if there is one.
func (e Entry) is(n *Inode) bool {
	return n.Persistence == Persisted && e.Version == n.Version && e.Length == n.Length && (e.Described == 0 || e.link() == n.Symlink) &&
		(e.Version != "" || e.ModTime == 0 || e.ModTime == n.ModTime)
}

// Same says whether an entry is the file or directory that is known.
func (e Entry) Same(n *Inode) bool { return e.Dir == n.Dir && (e.Dir || e.is(n)) }

func (e Entry) markArchived(n *Inode) {
	if _, marked := n.Xattr[ArchivedXattr]; marked == e.Archived {
		return
	}
	all := map[string][]byte{ArchivedXattr: []byte("true")}
	maps.Copy(all, n.Xattr)
	if !e.Archived {
		delete(all, ArchivedXattr)
	}
	if n.Xattr = all; len(all) == 0 {
		n.Xattr = nil
	}
}

func (l *loading) add(e Entry) {
	n := l.inodeOf(e, &Inode{Owner: l.dir.Owner, Group: l.dir.Group})
	n.inheritWriteType(l.dir)
	e.markArchived(n)
	l.vanished().restoreRights(n, e)
	e.describe(n)
	n.Origin = l.originOf(n, e)
	if !l.noteName(e) {
		l.stampListed(n, e)
	}
	l.insert(n)
	l.children++
	l.changed++
}

// replace gives a file that changed a new id.
func (l *loading) replace(old *Inode, e Entry) {
	n := l.inodeOf(e, old)
	n.CreateTime, n.StatusTime = old.CreateTime, old.StatusTime
	l.stampBytes(n, 0)
	n.Xattr = maps.Clone(old.Xattr)
	e.markArchived(n)
	if old.Described > 0 { // they were those of the object that is gone
		n.setUserXattr(nil)
	}
	if n.Symlink == "" {
		n.keepACL(old, e.Mode&modeBits != 0)
	}
	e.describe(n)
	n.Origin = l.originOf(n, e)
	if l.supersede(old, ChildPath(l.path, old.Name)) {
		l.insert(n)
	} else {
		l.update(n)
		l.reaped = append(l.reaped, old.ID)
	}
	l.changed++
}

// inodeOf is a new inode of the entry; what the UFS does not say is as in base.
func (l *loading) inodeOf(e Entry, base *Inode) *Inode {
	n := l.newInode(l.dir.ID, e.Name)
	n.Dir, n.Completed, n.Persistence, n.FollowedLink = e.Dir, true, Persisted, e.FollowedLink
	n.Owner, n.Group = cmp.Or(e.Owner, base.Owner), cmp.Or(e.Group, base.Group)
	n.ModTime = cmp.Or(e.ModTime, l.header.Time)
	if e.Dir {
		n.Mode = modeOr(e.Mode, modeOr(base.Mode, defaultDirMode))
		return n
	}
	switch n.Symlink = e.link(); {
	case n.Symlink != "":
		n.Mode = defaultLinkMode
	case base.Symlink != "":
		n.Mode = modeOr(e.Mode, defaultFileMode)
	default:
		n.Mode = modeOr(e.Mode, modeOr(base.Mode, defaultFileMode))
	}
	n.Length, n.BlockSize = e.Length, l.blockSize
	n.Version, n.Weak = e.Version, e.Weak
	n.SyncTime = l.header.Time
	return n
}

// drop removes a child that the UFS does not have, if it may.
func (l *loading) drop(n *Inode) bool {
	if n.MountID != 0 || n.unpersisted() {
		return false
	}
	l.changed++
	path := ChildPath(l.path, n.Name)
	if n.Dir {
		n = l.supersedeBelow(n, path)
	}
	if n.Dir && l.holdsOwn(n, path) {
		l.prune(n)
		return false
	}
	l.saveRights(n, l.dir, l.dir.ID)
	if !l.supersede(n, path) {
		l.discard(n)
	}
	l.children--
	l.namesChanged = true
	return true
}

// supersede retains a file that its UFS has replaced or removed, and reports whether it did.
func (l *loading) supersede(n *Inode, path string) bool {
	if _, listed := slices.BinarySearch(l.maybeOpen, n.ID); !listed || n.Dir || n.Linked || n.Symlink != "" || n.Persistence != Persisted {
		return false
	}
	old := *n
	old.Origin = Superseded
	l.retain(&old, path)
	return true
}

// supersedeBelow does that for the files below a directory, and returns the directory as it is then.
func (l *loading) supersedeBelow(dir *Inode, path string) *Inode {
	for _, id := range l.maybeOpen {
		n := l.inode(id)
		if n == nil || n.ParentID == l.dir.ID {
			continue
		}
		at, named := l.pathOf(n)
		if named && inside(at, path) && l.s.mounts.nearest(at).ID == l.s.mounts.nearest(path).ID && l.supersede(n, at) {
			parent := *l.inode(n.ParentID)
			parent.Children--
			l.touchFound(&parent)
			l.update(&parent)
			l.saveRights(n, &parent, parent.ID)
		}
	}
	return l.inode(dir.ID)
}

const loadPage = 1000 // inodes looked at in one go

// holdsOwn: below the directory is a mount point, or something the UFS lacks.
func (l *loading) holdsOwn(dir *Inode, path string) bool {
	if len(l.s.mounts.below(path)) > 0 {
		return true
	}
	if l.s.state.unpersisted == 0 {
		return false // nowhere is any
	}
	dirs := []int64{dir.ID}
	for len(dirs) > 0 {
		id := dirs[len(dirs)-1]
		dirs = dirs[:len(dirs)-1]
		for n := range l.tree.children(id, "") {
			if n.unpersisted() {
				return true
			}
			if n.Dir {
				dirs = append(dirs, n.ID)
			}
		}
	}
	return false
}

// prune removes from a directory all that came from the UFS, and the directory
// itself is no longer there either: what stays of it is only cached.
func (l *loading) prune(dir *Inode) {
	rest := *dir
	rest.Persistence = NotPersisted
	rest.ChildrenLoaded, rest.SyncTime = false, 0
	for after := ""; ; {
		page := l.page(dir.ID, after, loadPage)
		for _, n := range page {
			after = n.Name
			if n.MountID != 0 || n.unpersisted() {
				continue
			}
			if n.Dir {
				l.prune(n)
				n = l.inode(n.ID)
			}
			if n.Children == 0 {
				l.saveRights(n, dir, dir.ID)
				l.forget(n)
				rest.Children--
			}
		}
		if len(page) < loadPage {
			break
		}
	}
	if rest.Children < dir.Children {
		l.touchFound(&rest)
	}
	l.update(&rest)
}
