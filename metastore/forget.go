package metastore

import (
	"bytes"
	"cmp"
	"maps"

	"goosefs/metastore/metapb"
)

func (t *tree) mirroring() bool { return t.s.mu.state.format >= mirrorFormat }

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

func (c Forget) fill(m *metapb.Command) {
	m.Body = &metapb.Command_Forget{Forget: &metapb.Forget{Dir: c.Dir, Ids: c.IDs}}
}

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
		if n != nil && n.ParentID == dir.ID && n.Mirrors(old) && t.source(id) == nil && !t.isShared(id) && (!n.Dir || len(t.vanishedIn(id)) == 0) {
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
func (t *tree) atRest(p string) bool {
	mount := t.s.mu.mounts.nearest(p)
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
