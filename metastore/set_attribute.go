package metastore

import (
	"bytes"
	"maps"
	"path"
	"slices"
	"strings"
	"syscall"
)

// SetAttribute changes what is given and leaves the rest.
type SetAttribute struct {
	Header
	Path       string
	IfID       int64 // if not 0: ESTALE unless the path has this id
	Mode       *uint32
	Deny       uint32 // bits to take from the mode, whatever that is by then; see [Store.TakesDenials]
	Owner      *string
	Group      *string
	ModTime    *int64
	AccessTime *int64
	// ModNanos and AccessNanos are what the times that are given have beyond whole milliseconds.
	ModNanos, AccessNanos int64
	// Persistence and Version are of one inode: not Recursive. A directory can
	// only become Persisted.
	Persistence *Persistence
	Version     *string `pb:"ObjectVersion"`
	Recursive   bool    // all below a directory too, also through mount points

	SetXattr    map[string][]byte
	RemoveXattr []string // names that are not there are no error

	// FromSource marks what was learned from the under file system: it is allowed under
	// read-only mounts.
	FromSource bool
}

// Encode is the command as the log holds it.
func (c SetAttribute) Encode() []byte { return encode(c) }

func (c SetAttribute) name() string { return "setattr" }

func (c SetAttribute) apply(t *tree) (*Result, error) {
	f, err := t.existing(c.name(), c.Path)
	if err != nil {
		return nil, err
	}
	if err := c.allowed(t, f); err != nil {
		return nil, err
	}
	n := c.changed(f.inode)
	if err = c.roomForXattrs(n, f.path); err == nil && c.Recursive && len(c.SetXattr) > 0 { // all must have room, before any gets it
		err = t.eachOwnBelow(f.inode, func(below *Inode) error { return c.roomForXattrs(c.changed(below), f.path) })
	}
	if err != nil {
		return nil, err
	}
	if c.Persistence != nil && *c.Persistence == Persisted && n.ID != RootID {
		t.persistUp(n.ParentID)
	}
	if !c.FromSource && c.Persistence == nil && c.Version == nil { // programs see nothing of these
		t.stamp(n)
	}
	t.stampIfShown(f.inode, n)
	over := t.stored(f.inode)
	t.update(n)
	if c.Persistence != nil && t.log().putOf(n.ID) == nil {
		t.logPut(f.path, n, over)
	}
	c.log(t, f.inode, n)
	c.mirror(t, n)
	if c.Recursive {
		t.vanished().change(n, c.changed)
		err = t.eachOwnBelow(n, func(below *Inode) error {
			t.vanished().change(below, c.changed)
			now := t.stamp(c.changed(below))
			t.update(now)
			c.log(t, below, now)
			if now.Linked {
				c.mirror(t, now)
			}
			return nil
		})
	}
	return &Result{Inode: *n, Path: f.path}, err
}

// mirror changes the other names of a file along.
func (c SetAttribute) mirror(t *tree, n *Inode) {
	if !c.FromSource && c.Persistence == nil && c.Version == nil {
		t.mirror(n, func(old, now *Inode) { c.log(t, old, now) })
	}
}

// log has a UFS that keeps modes, times or owners follow a change of them.
func (c SetAttribute) log(t *tree, old, n *Inode) {
	whole := c.Store&KeepsMetadata != 0
	switch {
	case !t.logging() || c.FromSource || c.Store&KeepsAttributes == 0 || n.MountID != 0 || !n.Completed:
		return
	case whole && t.log().awaitsAttributes(n.ID):
		return
	case n.Symlink != "" && !(whole && t.isStored(n)), n.Symlink == "" && n.Persistence == NotPersisted:
		return
	}
	p, _ := t.pathOf(n)
	r := t.recordAt(Attributes, p)
	r.File, r.Dir, r.Over = n.ID, n.Dir, t.stored(n)
	if n.Mode != old.Mode {
		r.Mode, r.HasMode = n.UFSMode(), true
	}
	if c.ModTime != nil {
		r.ModTime = n.ufsModTime()
	}
	if c.Store&KeepsOwners != 0 {
		owner, group := t.ownersOf(n)
		if owner != old.Owner {
			r.Owner = owner
		}
		if group != old.Group {
			r.Group = group
		}
	}
	xattr := whole && !maps.EqualFunc(old.UserXattr(), n.UserXattr(), bytes.Equal)
	if (r.HasMode || r.ModTime != 0 || r.setsOwner() || xattr) && r.Mount != 0 && r.Mount == t.s.mounts.nearest(path.Clean(c.Path)).ID {
		t.appendRecord(r)
	}
}

func (c SetAttribute) allowed(t *tree, f found) error {
	single := c.Persistence != nil || c.Version != nil
	switch {
	case c.IfID != 0 && c.IfID != f.inode.ID:
		return errStale(c.name(), f.path, f.inode.ID, c.IfID)
	case single && c.Recursive:
		return errorf(c.name(), f.path, syscall.EINVAL, "The persistence of %s cannot be set recursively", f.path)
	case c.Persistence != nil && *c.Persistence > Lost,
		c.Persistence != nil && *c.Persistence != Persisted && f.inode.Dir:
		return errorf(c.name(), f.path, syscall.EINVAL, "%s cannot become %s", f.path, *c.Persistence)
	case single && f.inode.Symlink != "" && (c.Persistence != nil || f.inode.Persistence != Persisted):
		return errorf(c.name(), f.path, syscall.EINVAL, "Symbolic link %s cannot be in the under file system", f.path)
	case c.Version != nil && f.inode.Dir:
		return errIsDir(c.name(), f.path)
	}
	if c.Recursive {
		for _, m := range t.s.mounts.below(f.path) {
			if err := t.writable(c.name(), m.Path); err != nil {
				return err
			}
		}
	}
	if err := c.checkXattr(f.path); err != nil {
		return err
	}
	if c.FromSource {
		return nil
	}
	if c.Mode != nil || c.ModTime != nil || c.Store&KeepsOwners != 0 && (c.Owner != nil || c.Group != nil) { // only those reach a folder
		if err := c.checkPassedLink(t, c.name(), f.inode.ID); err != nil {
			return err
		}
	}
	return t.writable(c.name(), f.path)
}

// eachBelow calls fn with all that is below a directory, until it fails. fn may update
// that inode, and nothing else.
func (t *namespace) eachBelow(dir *Inode, fn func(*Inode) error) error {
	return t.eachBelowExcept(dir, func(*Inode) bool { return false }, fn)
}

func (t *namespace) eachBelowExcept(dir *Inode, skip func(*Inode) bool, fn func(*Inode) error) error {
	const pageSize = 1000
	dirs := []int64{dir.ID}
	for len(dirs) > 0 {
		id := dirs[len(dirs)-1]
		dirs = dirs[:len(dirs)-1]
		after := ""
		for {
			page := t.page(id, after, pageSize)
			for _, n := range page {
				if after = n.Name; skip(n) {
					continue
				}
				if err := fn(n); err != nil {
					return err
				}
				if n.Dir {
					dirs = append(dirs, n.ID)
				}
			}
			if len(page) < pageSize {
				break
			}
		}
	}
	return nil
}

// changed is a copy of the inode with the changes made.
func (c SetAttribute) changed(old *Inode) *Inode {
	n := *old
	if c.Mode != nil {
		n.Mode = *c.Mode & modeBits
	}
	if n.Mode &^= c.Deny; n.Mode != old.Mode && !c.FromSource {
		n.Edit = n.Edit.then(EditMode)
	}
	setIf(&n.Owner, c.Owner)
	setIf(&n.Group, c.Group)
	setIf(&n.ModTime, c.ModTime)
	setIf(&n.AccessTime, c.AccessTime)
	if c.ModTime != nil {
		n.ModNanos = c.ModNanos
	}
	if c.AccessTime != nil {
		n.AccessNanos = c.AccessNanos
	}
	setIf(&n.Persistence, c.Persistence)
	setIf(&n.Version, c.Version)
	if n.Persistence == Persisted {
		n.Outdated, n.Edit = "", NoEdit
	}
	if len(c.SetXattr) > 0 || len(c.RemoveXattr) > 0 {
		n.Xattr = make(map[string][]byte, len(old.Xattr)+len(c.SetXattr))
		maps.Copy(n.Xattr, old.Xattr)
		maps.Copy(n.Xattr, c.SetXattr)
		for _, name := range c.RemoveXattr {
			delete(n.Xattr, name)
		}
	}
	return &n
}

func setIf[T any](to *T, value *T) {
	if value != nil {
		*to = *value
	}
}

// InnerWriteType is the extended attribute by which a directory says how clients that
// were told nothing else write files in it, such as CACHE_THROUGH. Directories that are
// made or found in it inherit it.
const InnerWriteType = "innerWriteType"

// What extended attributes may take, in bytes.
const (
	maxXattrName  = 255
	maxXattrValue = 64 << 10
	maxXattrs     = 64 << 10 // names and values of one inode together
)

// checkXattr refuses extended attributes that cannot be.
func (c SetAttribute) checkXattr(path string) error {
	for _, name := range slices.Sorted(maps.Keys(c.SetXattr)) { // every member has the same error first
		value := c.SetXattr[name]
		switch {
		case name == "" || strings.IndexByte(name, 0) >= 0:
			return errorf(c.name(), path, syscall.EINVAL, "%q cannot be the name of an extended attribute of %s", name, path)
		case len(name) > maxXattrName:
			return errorf(c.name(), path, syscall.ENAMETOOLONG, "The name of an extended attribute of %s has %d bytes, at most %d are allowed",
				path, len(name), maxXattrName)
		case len(value) > maxXattrValue:
			return errorf(c.name(), path, syscall.E2BIG, "Extended attribute %s of %s has %d bytes, at most %d are allowed",
				name, path, len(value), maxXattrValue)
		}
	}
	return nil
}

// roomForXattrs refuses an inode with more of them than there is room for. path is of the command.
func (c SetAttribute) roomForXattrs(n *Inode, path string) error {
	size := 0
	for name, value := range n.Xattr {
		size += len(name) + len(value)
	}
	if size > maxXattrs && len(c.SetXattr) > 0 {
		return errorf(c.name(), path, syscall.ENOSPC, "The extended attributes for %s would take %d bytes of one file, at most %d are allowed: remove some",
			path, size, maxXattrs)
	}
	return nil
}

// inheritWriteType gives a directory that is new to the namespace what the one above says.
func (n *Inode) inheritWriteType(dir *Inode) {
	if value, ok := dir.Xattr[InnerWriteType]; ok && n.Dir {
		n.Xattr = map[string][]byte{InnerWriteType: value}
	}
}
