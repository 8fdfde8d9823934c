package metastore

import (
	"cmp"
	"strings"
	"syscall"

	"goosefs/internal/extent"
)

// Link gives a file another name. Each name has an inode with the file's number, and bytes of its own, which the UFS gets as a copy.
// Commands that change a file change it under all its names. Its Result has the new Inode.
type Link struct {
	Header
	Number   int64
	Revision int64 // ESTALE unless the file is at this one
	Path     string
	// ID, one of [ReserveIDs], has a copy of the file's bytes.
	ID        int64
	BlockSize int64  // 0: the store's
	Content   []byte // the copy, up to [MaxContent], if no worker has it
	Persist   bool   // the UFS is to get it
}

// mostLinks bounds the names that one command changes.
const mostLinks = 1000

// Encode is the command as the log holds it.
func (c Link) Encode() []byte { return encode(c) }

func (c Link) name() string { return "link" }

func (c Link) apply(t *tree) (*Result, error) {
	v, err := t.vacancyAt(c.name(), c.Path, false)
	if err != nil {
		return nil, err
	}
	names := t.namesOf(c.Number)
	if err := c.allowed(t, names, v.path); err != nil {
		return nil, err
	}
	first := *t.endWithholding(names[0].inode)
	first.Number, first.Linked = first.FileNumber(), true
	t.update(t.stamp(&first))
	t.reserved().use(c.ID)
	n := c.copyOf(t, first, v)
	if len(c.Content) > 0 {
		t.contents().store(n.ID, c.Content, true)
	}
	t.insert(n)
	t.touchDir(n.ParentID, 1)
	if n.Symlink != "" {
		t.logLink(v.path, n)
	} else {
		t.logPut(v.path, n, Stored{})
	}
	t.mirror(n, nil)
	return &Result{Inode: *n, Path: v.path}, nil
}

// copyOf is the inode under the new name.
func (c Link) copyOf(t *tree, n Inode, v vacancy) *Inode {
	n.ID, n.ParentID, n.Name = c.ID, v.dir.ID, strings.Clone(v.name())
	n.Version, n.Outdated, n.Weak, n.SyncTime, n.CopyOf, n.Patched, n.FollowedLink = "", "", false, 0, 0, false, ""
	n.BlockSize, n.Persistence, n.Edit = cmp.Or(c.BlockSize, t.s.options.BlockSize), NotPersisted, NoEdit
	if c.Persist && n.Symlink == "" {
		n.Persistence = ToBePersisted
	}
	if n.Described = 0; n.Symlink != "" {
		n.Described = t.describedOfNewLink()
	}
	Entry{}.markArchived(&n)
	return &n
}

func (c Link) allowed(t *tree, names []found, to string) error {
	if len(names) == 0 {
		return errNoInode(c.name(), c.Number)
	}
	switch n, from := names[0].inode, names[0].path; {
	case n.Dir || !n.Completed:
		return errorf(c.name(), from, syscall.EPERM, "Cannot link to %s: it is a directory, or is being written", from)
	case t.s.mounts.nearest(from).ID != t.s.mounts.nearest(to).ID:
		return errorf(c.name(), from, syscall.EXDEV, "Linking %s to %s is a cross mount operation", to, from)
	case len(names) >= mostLinks:
		return errorf(c.name(), from, syscall.EMLINK, "%s has %d names already", from, mostLinks)
	case n.Revision != c.Revision:
		return errorf(c.name(), from, syscall.ESTALE, "%s has been changed since revision %d", from, c.Revision)
	case c.BlockSize < 0 || len(c.Content) > 0 && (int64(len(c.Content)) != n.Length || n.Length > MaxContent || n.Symlink != ""):
		return errorf(c.name(), from, syscall.EINVAL, "%s has %d bytes, and %d came along", from, n.Length, len(c.Content))
	case !t.reserved().has(c.ID):
		return errNotReserved(c.name(), to, c.ID)
	}
	return nil
}

// CopyStored has a UFS copy one of its files: into another file, or to a new name of the same file, as [Link] makes one. Its Result has
// the Inode of the copy.
//
// It needs [Header.Wait]. Its record is a held put whose From is the name of the original, and which has no Source, so nothing is removed
// there. It thus comes after the earlier changes of both names, and keeps later ones away. The copy is Persisted from the start: no
// acknowledged file depends on an object that another program may replace.
type CopyStored struct {
	Header
	Original  int64 // id of the version
	Length    int64 // of that
	ID        int64 // of the copy: one of [ReserveIDs]
	BlockSize int64 // of the copy

	Path     string // the new name; "": the copy replaces a version
	Replaces int64  // id of that; ESTALE if its file has another by now
	ModTime  int64  // of the file then
}

// Encode is the command as the log holds it.
func (c CopyStored) Encode() []byte { return encode(c) }

func (c CopyStored) name() string { return "copy" }

// IsCopy reports whether the record holds a [CopyStored].
func (r *Record) IsCopy() bool { return r.Kind == Put && r.Held != "" && r.From != "" }

// version finds a regular file by the id of its present version.
func (c CopyStored) version(t *tree, id int64) (found, error) {
	if n := t.inode(id); n != nil && !n.Dir && n.Completed && n.Symlink == "" {
		if p, named := t.pathOf(n); named {
			return found{path: p, inode: n}, nil
		}
	}
	return found{}, errorf(c.name(), "", syscall.ESTALE, "File %d has been changed or removed", id)
}

func (c CopyStored) asLink(original *Inode) Link {
	return Link{Header: c.Header, Number: original.FileNumber(), Revision: original.Revision, Path: c.Path, ID: c.ID, BlockSize: c.BlockSize}
}

func (c CopyStored) setContent(t *tree, n *Inode) {
	n.History = n.History.after(n.Length, 0, extent.Whole(c.ID, c.Length))
	n.ID, n.Length, n.BlockSize, n.ModTime, n.ModNanos = c.ID, c.Length, cmp.Or(c.BlockSize, t.s.options.BlockSize), c.ModTime, 0
	n.Rewritten, n.Patched, n.Persistence = n.Revision, false, NotPersisted
	t.stampBytes(n, 0)
	Entry{}.markArchived(n)
}

// decide changes nothing. It returns the original, the copy as it will be, and what the UFS has in its place.
func (c CopyStored) decide(t *tree) (from, to found, over Stored, err error) {
	if from, err = c.version(t, c.Original); err != nil {
		return from, to, over, err
	}
	if c.Path != "" {
		v, err := t.vacancyAt(c.name(), c.Path, false)
		if err != nil {
			return from, to, over, err
		}
		link := c.asLink(from.inode)
		return from, found{path: v.path, inode: link.copyOf(t, *from.inode, v)}, over, link.allowed(t, t.namesOf(link.Number), v.path)
	}
	if to, err = c.version(t, c.Replaces); err != nil {
		return from, to, over, err
	}
	old := to.inode
	if old.Linked || old.ID == c.Original || old.Withheld && t.log().putOf(old.ID) != nil { // that put would wait for the caller
		return from, to, over, c.errUnable(to.path)
	}
	to.inode = new(*old)
	to.inode.Edit = t.editOf(old)
	c.setContent(t, to.inode)
	return from, to, t.stored(old), t.writable(c.name(), to.path)
}

func (c CopyStored) errUnable(p string) error {
	return errorf(c.name(), p, syscall.ENOTSUP, "The under file system cannot make this copy by itself")
}

func (c CopyStored) plan(t *tree) (*Record, error) {
	from, to, over, err := c.decide(t)
	if err != nil {
		return nil, err
	}
	r, source := t.putRecord(to.path, to.inode, over), t.recordAt(Put, from.path)
	switch n := from.inode; {
	case r.Mount == 0 || r.Mount != source.Mount || source.Name == "", n.Persistence != Persisted || n.Weak || n.Length != c.Length:
		return nil, c.errUnable(to.path)
	case !t.reserved().has(c.ID):
		return nil, errNotReserved(c.name(), to.path, c.ID)
	}
	r.From = source.Name
	return r, nil
}

// apply is reached only if the command was not held.
func (c CopyStored) apply(t *tree) (*Result, error) {
	_, err := c.plan(t)
	return nil, cmp.Or(err, c.errUnable(c.Path))
}

// copyMade is a [CopyStored] that the UFS has followed.
type copyMade struct {
	CopyStored
	step Step
}

func (c copyMade) apply(t *tree) (*Result, error) {
	enter := c.replace
	if c.Path != "" {
		enter = c.link
	}
	result, err := enter(t)
	if err != nil {
		return nil, err
	}
	t.notePersisted(&Record{File: c.ID}, c.step)
	result.Inode = *t.inode(c.ID)
	return result, nil
}

func (c copyMade) link(t *tree) (*Result, error) {
	from, err := c.version(t, c.Original)
	if err != nil {
		return nil, err
	}
	return c.asLink(from.inode).apply(t)
}

func (c copyMade) replace(t *tree) (*Result, error) {
	to, err := c.version(t, c.Replaces)
	if err != nil {
		return nil, err
	}
	if !t.reserved().has(c.ID) {
		return nil, errNotReserved(c.name(), to.path, c.ID)
	}
	t.reserved().use(c.ID)
	t.replaceVersion(to.inode, c.ID, NotWithheld, func(n *Inode) { c.setContent(t, n) })
	t.reaped = append(t.reaped, c.Replaces)
	return &Result{Path: to.path}, nil
}

// PlannedCopy returns the version that a record which [Record.IsCopy] has to copy, and the inode that the copy will have.
func (s *Store) PlannedCopy(r *Record) (version string, n Inode, err error) {
	held, _ := decode([]byte(r.Held)) // it was encoded here
	err = s.read(func(t *tree) error {
		from, to, _, err := held.(CopyStored).decide(t)
		if err == nil {
			if version, n = from.inode.Version, *to.inode; held.(CopyStored).Path != "" {
				n.Number, n.Linked = from.inode.FileNumber(), true
			}
		}
		return err
	})
	return version, n, err
}

// The following converts the symbolic links that journal formats before 12 have stored.

// PersistLinks has a UFS get symbolic links that were made before it could keep any. It passes over ids that are no such links.
type PersistLinks struct {
	Header
	Links []int64
}

// Encode is the command as the log holds it.
func (c PersistLinks) Encode() []byte { return encode(c) }

func (c PersistLinks) name() string { return "persistlinks" }

func (c PersistLinks) apply(t *tree) (*Result, error) {
	for _, id := range c.Links {
		if p, lacked := t.lackedByUFS(id); lacked && t.logging() && t.inode(id).IsOldLink() {
			t.logFile(t.putRecord(p, t.inode(id), t.stored(t.inode(id))))
		}
	}
	return &Result{}, nil
}

// IsOldLink reports whether an inode is a symbolic link from before format 12 that no UFS has.
func (n *Inode) IsOldLink() bool { return n.Symlink != "" && n.Version == "" && n.Described == 0 }

// describedOfNewLink tells a link that is meant for the namespace alone from an older one.
func (t *tree) describedOfNewLink() int64 {
	if t.s.state.format >= metadataFormat && t.header.Store&KeepsLinks == 0 {
		return NamespaceOnly
	}
	return 0
}
