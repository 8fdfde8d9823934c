package metastore

import (
	"bytes"
	"cmp"
	"maps"
	"syscall"
)

func (t *records) mirroring() bool { return t.db.state.format >= mirrorFormat }

// Origin says how an inode related to its UFS when it was last loaded. Zero: it had something of its own, or that is not known.
type Origin uint8

// The numbers are stored. Do not reorder.
const (
	Listed           Origin = iota + 1 // it was as its entry, with the owner and group of its directory
	ListedWithRights                   // it was as its entry, which has owner and group
	Superseded                         // it is retained for its readers, after the UFS has replaced or removed it
)

func (n *Inode) defaultMode() uint32 {
	if n.Dir {
		return defaultDirMode
	}
	return defaultFileMode
}

// originOf compares an inode with what its entry would make of an unknown name.
func (l *loading) originOf(n *Inode, e Entry) Origin {
	if !l.mirroring() || len(n.ACL)+len(n.DefaultACL) > 0 {
		return 0
	}
	origin, fresh := Listed, Inode{Dir: e.Dir, Mode: n.defaultMode(), Owner: l.dir.Owner, Group: l.dir.Group, ModTime: cmp.Or(e.ModTime, n.CreateTime)}
	if l.sourceRights {
		if fresh.Mode = modeOr(e.Mode, fresh.Mode); e.Owner != "" && e.Group != "" {
			origin, fresh.Owner, fresh.Group = ListedWithRights, e.Owner, e.Group
		}
	}
	e.describe(&fresh)
	if n.Mode != fresh.Mode || n.Owner != fresh.Owner || n.Group != fresh.Group || n.ModTime != fresh.ModTime || n.ModNanos != fresh.ModNanos {
		return 0
	}
	return origin
}

// Mirrors reports whether an inode has no children, and nothing that loading it again into its parent would not restore.
func (n *Inode) Mirrors(parent *Inode) bool {
	if n.Persistence != Persisted || n.MountID != 0 || n.Children > 0 || n.ChangeTime != 0 || n.Number != 0 || n.Described == NamespaceOnly {
		return false
	}
	var fresh Inode
	fresh.Dir = n.Dir
	fresh.inheritWriteType(parent)
	Entry{Archived: n.Xattr[ArchivedXattr] != nil}.markArchived(&fresh)
	return maps.EqualFunc(n.Xattr, fresh.Xattr, bytes.Equal) &&
		(n.Origin == ListedWithRights || n.Origin == Listed && n.Owner == parent.Owner && n.Group == parent.Group)
}

// Forget drops children of a directory that only mirror their UFS, where they are found again. It leaves those that have anything of
// their own by now, and all while the UFS has yet to follow a change in the directory. It is not in the feed of changes. Its Result has
// the directory's Path, the removed files, and how many entries Changed.
type Forget struct {
	Header
	Dir int64
	IDs []int64
}

// Encode is the command as the log holds it.
func (c Forget) Encode() []byte { return encode(c) }

func (c Forget) name() string { return "forget" }

func (c Forget) apply(t *tree) (*Result, error) {
	old := t.inode(c.Dir)
	if old == nil {
		return &Result{}, nil
	}
	p, named := t.pathOf(old)
	if !named || !t.atRest(p) {
		return &Result{}, nil
	}
	dir := *old
	for _, id := range c.IDs {
		n := t.inode(id)
		if n != nil && n.ParentID == dir.ID && n.Mirrors(old) && t.lists().source(id) == nil && !t.isShared(id) && (!n.Dir || len(t.vanished().in(id)) == 0) {
			t.forget(n)
			dir.Children--
		}
	}
	if dir.Children < old.Children {
		dir.ChildrenLoaded = false
		t.update(&dir)
	}
	return &Result{Path: p, Changed: old.Children - dir.Children}, nil
}

// atRest reports whether a path is in a UFS that has no change to follow at or below it.
func (t *namespace) atRest(p string) bool {
	mount := t.s.mounts.nearest(p)
	if mount.ID == 0 || len(mount.Intents) > 0 {
		return false
	}
	log, name := t.log().of(mount.ID), relative(p, mount.Path)
	at := log.locate(name)
	return log.empty() || name != "" && at.name == name && !at.pending && !at.unstored && !at.changesBelow && at.moving == 0
}

// Siblings goes through all inodes, by their parents' ids and then by name. It returns up to limit children of one directory that
// come after the given place, and none at the end. The beginning is [RootID] and no name.
func (s *Store) Siblings(parent int64, after string, limit int) (page []Inode, err error) {
	err = s.read(func(t *tree) error {
		for key := range t.scan(string(rune(entries)), entryKey(parent, after)) {
			if next, _ := splitEntryKey(key); next == parent {
				page = t.appendChildren(nil, parent, after, limit)
			} else if !nameless(next) {
				page = t.appendChildren(nil, next, "", limit)
			}
			break
		}
		return nil
	})
	return page, err
}

// A name that vanishes from its UFS may come back: jobs overwrite a table by deleting and rewriting it. It then gets the owner, mode
// and access control lists that it would have if no refresh had noticed its absence.
//
// So an inode with rights of its own leaves a record under its parent's id and its name. The record of a directory has an unused id,
// under which those of its children are. Records therefore follow renames. One ends when anything takes its name, or when a client
// removes a directory above it.

func vanishedKey(parent int64, name string) string { return numberKey(vanished, uint64(parent), name) }

// vanishedTable holds the rights of vanished names.
type vanishedTable struct{ *records }

func (t *records) vanished() vanishedTable { return vanishedTable{t} }

// at returns the record of a name, or nil.
func (t vanishedTable) at(parent int64, name string) *Inode {
	if !t.mirroring() {
		return nil
	}
	if raw := t.get(vanishedKey(parent, name)); raw != nil {
		return decodeInode(parent, name, raw, nil)
	}
	return nil
}

func (t vanishedTable) in(dir int64) (all []*Inode) {
	if !t.mirroring() {
		return nil
	}
	prefix := vanishedKey(dir, "")
	for key, raw := range t.scan(prefix, prefix) {
		all = append(all, decodeInode(dir, key[len(prefix):], raw, nil))
	}
	return all
}

func (t vanishedTable) drop(parent int64, name string) {
	if old := t.at(parent, name); old != nil {
		t.put(vanishedKey(parent, name), nil)
		t.dropIn(old.ID)
	}
}

func (t vanishedTable) dropIn(dir int64) {
	for _, n := range t.in(dir) {
		t.drop(dir, n.Name)
	}
}

// move gives the records in a directory another parent, and reports whether there are any.
func (t vanishedTable) move(from, to int64) bool {
	all := t.in(from)
	for _, n := range all {
		t.put(vanishedKey(from, n.Name), nil)
		t.put(vanishedKey(to, n.Name), encodeInode(n))
	}
	return len(all) > 0
}

// change applies a recursive change of rights to the records in a directory and below them.
func (t vanishedTable) change(dir *Inode, change func(*Inode) *Inode) {
	if !dir.Dir {
		return
	}
	for _, n := range t.in(dir.ID) {
		t.put(vanishedKey(dir.ID, n.Name), encodeInode(rightsOf(change(n), n.ID)))
		t.change(n, change)
	}
}

// restoreRights gives a new inode the rights that its name had. What the UFS says of a file counts, as when it is replaced. What it
// says of a directory only closes that further.
func (t vanishedTable) restoreRights(n *Inode, e Entry) {
	old := t.at(n.ParentID, n.Name)
	switch {
	case old == nil || n.Symlink != "":
	case old.Dir != n.Dir:
		if e.Owner == "" {
			n.Owner, n.Group = old.Owner, old.Group
			for _, class := range []uint32{0o070, 0o007} {
				if old.UFSMode()&class&0o444 == 0 {
					n.Mode &^= class
				}
			}
		}
	case n.Dir:
		n.Mode, n.Owner, n.Group, n.ACL, n.DefaultACL = old.Mode, old.Owner, old.Group, old.ACL, old.DefaultACL
		if e.Mode != 0 && e.Owner != "" {
			n.Mode = n.Mode&^(0o077&^e.Mode) | e.Mode&syscall.S_ISVTX
		}
		t.move(old.ID, n.ID)
	default:
		n.Mode, n.Owner, n.Group = modeOr(e.Mode, old.Mode), cmp.Or(e.Owner, old.Owner), cmp.Or(e.Group, old.Group)
		n.keepACL(old, e.Mode&modeBits != 0)
	}
}

func rightsOf(n *Inode, id int64) *Inode {
	return &Inode{ID: id, Dir: n.Dir, Mode: n.Mode, Owner: n.Owner, Group: n.Group, ACL: n.ACL, DefaultACL: n.DefaultACL}
}

// hasOwnRights reports whether an inode needs a record. A file that was merely written, and that all may read, needs none.
func (n *Inode) hasOwnRights(parent *Inode) bool {
	switch {
	case len(n.ACL)+len(n.DefaultACL) > 0:
		return true
	case n.Symlink != "", n.ChangeTime == 0 && (n.Origin == ListedWithRights || !n.Dir && n.Mode&0o044 == 0o044):
		return false
	}
	return n.Owner != parent.Owner || n.Group != parent.Group || n.Mode != n.defaultMode()
}

// saveRights leaves the records of a tree that is about to vanish under an id, and reports whether it needs any.
func (t *editor) saveRights(n, parent *Inode, under int64) bool {
	needed := n.hasOwnRights(parent)
	if !t.mirroring() || !needed && !n.Dir {
		return false
	}
	id := t.newID()
	if n.Dir {
		needed = t.vanished().move(n.ID, id) || needed
		for page := t.page(n.ID, "", loadPage); len(page) > 0; page = t.page(n.ID, page[len(page)-1].Name, loadPage) {
			for _, child := range page {
				needed = t.saveRights(child, n, id) || needed
			}
		}
	}
	if needed {
		t.put(vanishedKey(under, n.Name), encodeInode(rightsOf(n, id)))
	}
	return needed
}
