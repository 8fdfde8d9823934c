package metastore

import (
	"cmp"
	"syscall"

	"goosefs/internal/extent"
	"goosefs/metastore/metapb"
)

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

func (c CopyStored) fill(m *metapb.Command) {
	m.Body = &metapb.Command_CopyStored{CopyStored: &metapb.CopyStored{
		Original: c.Original, Length: c.Length, Id: c.ID, BlockSize: c.BlockSize, Path: c.Path, Replaces: c.Replaces, ModTime: c.ModTime,
	}}
}

func copyStoredOf(h Header, m *metapb.CopyStored) CopyStored {
	return CopyStored{Header: h, Original: m.Original, Length: m.Length, ID: m.Id, BlockSize: m.BlockSize, Path: m.Path, Replaces: m.Replaces, ModTime: m.ModTime}
}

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
	case !t.isReserved(c.ID):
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
	if !t.isReserved(c.ID) {
		return nil, errNotReserved(c.name(), to.path, c.ID)
	}
	t.useReserved(c.ID)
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
