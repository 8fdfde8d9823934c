package metastore

import (
	"path"
	"strings"
	"syscall"
)

// Rename gives a file or directory, with all that is in it, another path. Ids
// stay. A Dst that exists is EEXIST, unless Replace is set. Its Result has the
// ids of the files that were replaced.
type Rename struct {
	Header
	Src, Dst string
	IfID     int64 // if not 0: ESTALE unless Src has this id
	// Version, if not empty, is what a file's version is called in the under file system now that it was moved there. Its
	// bytes are the same, and so is its id.
	Version string
	// Deferred: the UFS still has a directory at Src, and is to follow ([Intent]).
	Deferred bool
	// Replace: Dst is replaced in the same step, a directory only by a directory, and only if it is empty.
	Replace   bool
	Retention // of what is replaced
}

// Encode is the command as the log holds it.
func (c Rename) Encode() []byte { return encode(c) }

func (c Rename) name() string { return "rename" }

// ends finds what is moved and where to, if that is possible. dst has what is replaced, if anything.
func (c Rename) ends(t *tree) (src, dst found, err error) {
	if src, err = t.existing(c.name(), c.Src); err != nil {
		return src, dst, err
	}
	to, err := CleanPath(c.name(), c.Dst)
	if err == nil {
		err = c.allowed(t, src, to)
	}
	if err == nil {
		err = c.checkPassedLink(t, c.name(), src.inode.ParentID)
	}
	if err != nil {
		return src, dst, err
	}
	switch dst = t.walk(to); {
	case !c.Replace || dst.inode == nil:
		_, err = t.vacancyIn(c.name(), dst, false)
	case dst.inode.ID != src.inode.ID:
		err = c.replaceable(t, src.inode, dst)
	}
	return src, dst, err
}

// plan is the move, if the UFS has something to move.
func (c Rename) plan(t *tree) (*Record, error) {
	src, dst, err := c.ends(t)
	if err != nil || src.path == dst.path {
		return nil, err
	}
	return c.record(t, src, dst), nil
}

func (c Rename) record(t *tree, src, dst found) *Record {
	n, r := src.inode, t.recordAt(Move, dst.path)
	r.From, r.File, r.Dir, r.Source = t.recordAt(Move, src.path).Name, n.ID, n.Dir, t.stored(n)
	r.Length, r.Copies = n.Length, n.Dir && c.Store&CopiesToMove != 0
	if dst.inode != nil {
		r.Over = t.stored(dst.inode)
		if dst.inode.Dir && dst.inode.Persistence != NotPersisted {
			r.Over.File = dst.inode.ID // so that no merge forgets that the name was taken
		}
	}
	if r.Mount == 0 || !r.Source.Exists() && (!n.Dir || n.Persistence == NotPersisted) {
		return nil
	}
	return r
}

func (c Rename) apply(t *tree) (*Result, error) {
	src, dst, err := c.ends(t)
	if err != nil {
		return nil, err
	}
	if src.path == dst.path {
		return &Result{Inode: *src.inode, Path: dst.path}, nil
	}
	var r *Record
	if t.logging() {
		r = c.record(t, src, dst)
	}
	moving := c.moved(t, src.inode, dst.inode, r)
	if r == nil && t.logging() && moving.Symlink != "" && moving.Outdated != "" { // the link never arrives, so the file has to go
		r, moving.Outdated = t.recordAt(Remove, dst.path), ""
		r.Over = t.stored(dst.inode)
	}
	parent := dst.deepest.ID
	if dst.inode != nil {
		parent = dst.inode.ParentID
		t.unlink(dst, c.Retention)
		t.touchDir(parent, -1)
	}
	n := t.move(t.stamp(moving), parent, strings.Clone(path.Base(dst.path)))
	if t.changedFile(n); t.timing() {
		t.mirror(n, nil) // all names of a file have one status time
	}
	if from := src.inode.ParentID; from == parent {
		t.touchDir(from, 0)
	} else {
		t.touchDir(from, -1)
		t.touchDir(parent, 1)
	}
	switch {
	case r != nil:
		t.logDirs(path.Dir(dst.path))
		t.appendRecord(r)
	case t.logging() && n.Dir && dst.inode != nil && dst.inode.Persistence != NotPersisted:
		t.logDirs(dst.path) // it takes over a directory that the UFS has
	case c.Deferred && n.Dir:
		t.intend(src.path, dst.path, Intent{})
	}
	if n.Persistence == Persisted {
		t.persistUp(parent)
	}
	return &Result{Inode: *n, Path: dst.path}, nil
}

// moved is a copy of the inode that says what the UFS has under its new name. r is the move that the UFS is to follow, if any.
func (c Rename) moved(t *tree, n, replaced *Inode, r *Record) *Inode {
	moving := *n
	moving.Outdated = ""
	switch {
	case n.Dir:
	case c.Version != "" && t.settling && !t.isStored(n):
		moving.Outdated = c.Version
	case c.Version != "":
		moving.Version = c.Version
	case r != nil && !t.isStored(n):
		moving.Outdated = awaiting(n.ID) // an earlier version goes along
	case r == nil && n.unpersisted() && replaced != nil:
		moving.Outdated, moving.Edit = t.outdated(t.stored(replaced)), NoEdit
	}
	return &moving
}

// replaceable is nil if what is at Dst can make room.
func (c Rename) replaceable(t *tree, moving *Inode, old found) error {
	switch n := old.inode; {
	case n.MountID != 0 || len(t.s.mounts.below(old.path)) > 0:
		return errorf(c.name(), old.path, syscall.EBUSY, "Cannot replace %s: it is a mount point, or contains one", old.path)
	case n.Dir && !moving.Dir:
		return errIsDir(c.name(), old.path)
	case !n.Dir && moving.Dir:
		return errNotDir(c.name(), old.path, old.path)
	case n.Children > 0:
		return errorf(c.name(), old.path, syscall.ENOTEMPTY, "Directory %s is not empty", old.path)
	}
	return nil
}

// allowed is what Src and the two paths together allow.
func (c Rename) allowed(t *tree, src found, dst string) error {
	table := t.s.mounts
	below := table.below(src.path)
	switch {
	case c.IfID != 0 && c.IfID != src.inode.ID:
		return errStale(c.name(), src.path, src.inode.ID, c.IfID)
	case src.inode.SyncTime == Unverified && !t.settling && t.unverified(src.path):
		return errorf(c.name(), src.path, syscall.ESTALE, "Cannot rename %s: a removal that failed may have taken it", src.path)
	case src.inode.ID == RootID:
		return errorf(c.name(), src.path, syscall.EINVAL, "Cannot rename the root directory to %s", dst)
	case dst != src.path && inside(dst, src.path):
		return errorf(c.name(), src.path, syscall.EINVAL, "Cannot rename %s to %s: it is inside", src.path, dst)
	case src.inode.MountID != 0:
		return errorf(c.name(), src.path, syscall.EBUSY, "Cannot rename mount point %s to %s", src.path, dst)
	case len(below) > 0:
		return errorf(c.name(), src.path, syscall.EBUSY, "Cannot rename %s to %s: it contains mount point %s",
			src.path, dst, below[0].Path)
	// The mount of Dst is that of its parent: Dst itself may be a mount point,
	// which is in the way and not a way out.
	case table.nearest(src.path).ID != table.nearest(path.Dir(dst)).ID:
		return errorf(c.name(), src.path, syscall.EXDEV, "Renaming %s to %s is a cross mount operation", src.path, dst)
	}
	return t.writable(c.name(), src.path)
}
