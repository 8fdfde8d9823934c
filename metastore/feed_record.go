package metastore

import (
	"slices"
	"strings"
)

// ChangeKind says what has happened to a name.
type ChangeKind uint8

// The numbers are those of the wire. Do not reorder.
const (
	Created           ChangeKind = iota + 1
	Written                      // the name has other contents
	Removed                      // with all below it
	Renamed                      // it replaces what had the new name
	AttributesChanged            // mode, owner, group, access control list, or a file's time of modification
)

// Change is one change of a name. A file counts only from when it is complete.
type Change struct {
	At         Position
	Time       int64 // of its command
	Length     int64
	Entry      Place
	From       Place // of a rename
	Kind       ChangeKind
	Dir        bool
	Populated  bool // the directory has known entries
	FromSource bool // it was found in the UFS
}

// Place is a name in a directory.
type Place struct {
	In   *Directory
	Name string
}

// Path returns the path of the name.
func (p Place) Path() string { return join(p.In.Path, p.Name) }

// Directory is the path and the permissions that a directory had at the time of a change. It is never modified.
type Directory struct {
	Parent       *Directory // nil for the root
	Path         string
	Name         string
	Owner, Group string
	Mode         uint32
	ACL          []ACLEntry
}

// Chain is [Store.Chain] as it was then, with only what permissions depend on.
func (d *Directory) Chain() (chain []Inode) {
	for ; d != nil; d = d.Parent {
		chain = append(chain, Inode{Name: d.Name, Dir: true, Completed: true, Owner: d.Owner, Group: d.Group, Mode: d.Mode, ACL: d.ACL})
	}
	slices.Reverse(chain)
	return chain
}

const mostDirectories = 4096 // that the feed has at hand

// begin starts to record the changes of a command, and end stops it.
func (f *feed) begin(number uint64, c command) {
	if f.most == 0 {
		return
	}
	set, sets := c.(SetAttribute)
	_, loads := c.(LoadEntries)
	f.last, f.fromSource = Position{Command: number}, loads || sets && set.FromSource
	if len(f.dirs) > mostDirectories {
		f.dirs = nil
	}
}

func (f *feed) end() { f.last = Position{} }

// outdate is called when a directory gets another path or other permissions.
func (f *feed) outdate(n *Inode) {
	if n.Dir && f.dirs[n.ID] != nil {
		f.dirs = nil
	}
}

// directory returns nil if no path leads to the directory.
func (t *tree) directory(id int64) *Directory {
	f := &t.s.mu.feed
	if d := f.dirs[id]; d != nil || nameless(id) {
		return d
	}
	n := t.inode(id)
	if n == nil {
		return nil
	}
	d := &Directory{Path: "/", Name: n.Name, Owner: n.Owner, Group: n.Group, Mode: n.Mode, ACL: n.ACL}
	if id != RootID {
		if d.Parent = t.directory(n.ParentID); d.Parent == nil {
			return nil
		}
		d.Path = join(d.Parent.Path, n.Name)
	}
	if f.dirs == nil {
		f.dirs = map[int64]*Directory{}
	}
	f.dirs[id] = d
	return d
}

// shownAt returns where the feed shows an inode; the zero Place if it does not.
func (t *tree) shownAt(n *Inode) Place {
	if n == nil || !n.Completed || t.s.mu.feed.last.Command == 0 {
		return Place{}
	}
	if d := t.directory(n.ParentID); d != nil && !t.inSnapshot(d.Path) {
		return Place{d, n.Name}
	}
	return Place{}
}

// inSnapshot reports whether a directory is part of a snapshot. The feed shows only that a snapshot comes and goes: its entries would
// push out the changes of all other trees.
func (t *tree) inSnapshot(dir string) bool {
	return strings.HasPrefix(dir, snapshotDir+"/") && strings.HasPrefix(t.s.mu.mounts.nearest(dir).UFS, snapshotScheme)
}

// recordChange tells the feed that an inode has come (old is nil), gone (now is nil), moved or changed in its place.
func (t *tree) recordChange(old, now *Inode) {
	f := &t.s.mu.feed
	if f.most == 0 {
		return
	}
	kind := changeOf(old, now)
	if kind == 0 {
		return
	}
	from, to := t.shownAt(old), t.shownAt(now)
	if old != nil {
		f.outdate(old)
	}
	switch {
	case from.In == nil && to.In == nil:
	case to.In == nil:
		f.record(Change{Kind: Removed, Entry: from, Time: t.header.Time}, old)
	case from.In == nil:
		f.record(Change{Kind: Created, Entry: to, Time: t.header.Time}, now)
	case kind == Renamed:
		f.record(Change{Kind: kind, Entry: to, From: from, Time: t.header.Time}, now)
	default:
		f.record(Change{Kind: kind, Entry: to, Time: t.header.Time}, now)
	}
}

// changeOf returns 0 for a change that the feed leaves out.
func changeOf(old, now *Inode) ChangeKind {
	switch {
	case old == nil:
		return Created
	case now == nil:
		return Removed
	case old.ParentID != now.ParentID || old.Name != now.Name:
		return Renamed
	case !now.Dir && (old.ID != now.ID || old.Completed != now.Completed || old.Length != now.Length):
		return Written
	case old.ID != now.ID, old.Mode != now.Mode, old.Owner != now.Owner, old.Group != now.Group, !slices.Equal(old.ACL, now.ACL),
		!now.Dir && old.ModTime != now.ModTime:
		return AttributesChanged
	}
	return 0
}

// record adds a change. If its command has just removed the name to make room, the two are one change: the name was never free.
func (f *feed) record(c Change, n *Inode) {
	c.Dir, c.Populated, c.Length, c.FromSource = n.Dir, n.Children > 0, n.Length, f.fromSource
	if f.last.Index > 0 && (c.Kind == Created && !c.Dir || c.Kind == Renamed) {
		if last := f.at(len(f.changes) - 1); last.Kind == Removed && last.Dir == c.Dir && last.Entry.Path() == c.Entry.Path() {
			if c.At = f.last; c.Kind == Created {
				c.Kind = Written
			}
			*last = c
			return
		}
	}
	f.last.Index++
	c.At = f.last
	f.add(c)
}
