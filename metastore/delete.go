package metastore

import (
	"maps"
	"strconv"
	"syscall"
)

// Delete takes a file or directory out of the namespace. Its Result has the
// Inode as it was, and the removed files.
type Delete struct {
	Header
	Path      string
	IfID      int64 // if not 0: ESTALE unless the path has this id
	Recursive bool  // with all that is in it; else ENOTEMPTY if there is anything
	// GoosefsOnly: the UFS keeps it. It may be under a read-only mount then, and
	// is found again when its directory is next loaded.
	GoosefsOnly bool
	// Deferred: the UFS still has the directory, and is to follow. KeepHidden and Newest are those of the [Intent].
	Deferred, KeepHidden bool
	Newest               int64
	// Unchecked: the UFS also loses what the namespace does not know below a directory.
	Unchecked bool
	// IfIncomplete: ESTALE if the file is complete.
	IfIncomplete bool
	// Conditional: with [Header.Wait], it fails unless this very command takes the file from the UFS. It needs [ConditionalFormat].
	Conditional bool
	Retention
}

// Encode is the command as the log holds it.
func (c Delete) Encode() []byte { return encode(c) }

func (c Delete) name() string { return "delete" }

func (c Delete) apply(t *tree) (*Result, error) {
	f, err := t.existing(c.name(), c.Path)
	if err != nil {
		return nil, err
	}
	if err := c.allowed(t, f); err != nil {
		return nil, err
	}
	if t.logging() {
		if err := c.log(t, f); err != nil {
			return nil, err
		}
	} else {
		t.unlink(f, c.Retention)
	}
	t.touchDir(f.inode.ParentID, -1)
	if c.GoosefsOnly {
		t.unload(f.inode.ParentID)
	}
	if c.Deferred && f.inode.Dir {
		t.intend(f.path, "", Intent{KeepHidden: c.KeepHidden, Newest: c.Newest})
	}
	return &Result{Inode: *f.inode, Path: f.path}, nil
}

// plan is the removal, if the UFS has something to remove.
func (c Delete) plan(t *tree) (*Record, error) {
	f, err := t.existing(c.name(), c.Path)
	if err == nil {
		err = c.allowed(t, f)
	}
	if err != nil {
		return nil, err
	}
	r := c.record(t, f)
	if r != nil {
		r.Conditional = c.Conditional
	}
	return r, nil
}

func (c Delete) record(t *tree, f found) *Record {
	n, r := f.inode, t.recordAt(Remove, f.path)
	r.Dir, r.Over = n.Dir, t.stored(n)
	if n.Dir && (n.Children > 0 || c.Unchecked && c.Recursive) {
		r.Kind, r.File, r.Unchecked = RemoveTree, n.ID, c.Unchecked
	}
	if c.GoosefsOnly || r.Mount == 0 || !r.Over.Exists() && (!n.Dir || n.Persistence == NotPersisted) {
		return nil
	}
	if !t.log().of(r.Mount).empty() { // or there is nothing to wait for
		r.written = t.oldestWrite(n)
	}
	return r
}

// log takes the inode away, and has the UFS follow.
func (c Delete) log(t *tree, f found) error {
	givenUp := !f.inode.Dir && !f.inode.Completed // by its writer: no record needs it
	if at := t.recordAt(Remove, f.path); c.GoosefsOnly && !givenUp && t.log().of(at.Mount).lastWithin(at.Name) != 0 {
		return errorf(c.name(), f.path, syscall.EBUSY,
			"Cannot remove %s from GooseFS only: the under file system has not got its changes yet; goosefs fs flush waits for them", f.path)
	}
	r := c.record(t, f)
	if r != nil && r.Kind == RemoveTree && !t.cancelBelow(r) {
		t.move(t.inode(f.inode.ID), keptID, strconv.FormatInt(f.inode.ID, 16))
		t.appendRecord(r)
		return nil
	}
	t.unlink(f, c.Retention)
	if r != nil && r.Kind == Remove {
		t.appendRecord(r)
	}
	return nil
}

func (c Delete) allowed(t *tree, f found) error {
	n := f.inode
	switch below := t.s.mounts.below(f.path); {
	case n.ID == RootID:
		return errorf(c.name(), f.path, syscall.EINVAL, "Cannot delete the root directory")
	case n.MountID != 0:
		return errorf(c.name(), f.path, syscall.EBUSY, "Cannot delete mount point %s", f.path)
	case len(below) > 0:
		return errorf(c.name(), f.path, syscall.EBUSY, "Cannot delete %s: it contains mount point %s", f.path, below[0].Path)
	case c.IfID != 0 && c.IfID != n.ID:
		return errStale(c.name(), f.path, n.ID, c.IfID)
	case c.IfIncomplete && n.Completed:
		return errorf(c.name(), f.path, syscall.ESTALE, "File %s has been completed", f.path)
	}
	if !c.GoosefsOnly {
		if err := t.writable(c.name(), f.path); err != nil {
			return err
		}
	}
	if n.Children > 0 && !c.Recursive {
		return errorf(c.name(), f.path, syscall.ENOTEMPTY, "Directory %s is not empty", f.path)
	}
	return c.checkPassedLink(t, c.name(), n.ParentID)
}

// discard takes an inode and all below it away. The parent's record is the
// caller's to update.
func (t *editor) discard(n *Inode) {
	if n.Children > 0 {
		t.trash(n)
	} else {
		t.forget(n)
	}
}

// unload makes a directory be read from the UFS again.
func (t *editor) unload(id int64) {
	dir := *t.inode(id)
	dir.ChildrenLoaded, dir.SyncTime = false, 0
	t.update(&dir)
}

// Reap does nothing but what every command does besides: it removes some of what
// is left of large deleted trees. It is for a leader that has nothing else to
// propose while a Result says Unreaped.
type Reap struct{ Header }

// Encode is the command as the log holds it.
func (c Reap) Encode() []byte { return encode(c) }

func (c Reap) name() string { return "reap" }

func (c Reap) apply(*tree) (*Result, error) { return &Result{}, nil }

// Retention says what becomes of a file that a command takes the last name of. One that programs may have open is retained: it is found
// by its number, and keeps its bytes, until [Release].
type Retention struct {
	Retain bool
	Unused int64 // the number of a file that need not be retained: nobody has it open
}

func (r Retention) keeps(n *Inode) bool {
	return r.Retain && n.FileNumber() != r.Unused && !n.Dir && n.Completed && n.Symlink == ""
}

// lastPathXattr has the path that a retained file had.
const lastPathXattr = "goosefs.path"

// unlink takes a name away, with all below it. The parent's record is the caller's to update.
func (t *editor) unlink(f found, r Retention) {
	n := t.inode(f.inode.ID)
	if t.mirror(n, nil); !r.keeps(n) || len(t.namesOf(n.FileNumber())) > 1 {
		t.discard(n)
		return
	}
	t.retain(n, f.path)
}

// retain takes the last name of a file, which is at a path, and keeps the file.
func (t *editor) retain(n *Inode, path string) {
	open := *n
	open.Xattr = map[string][]byte{}
	maps.Copy(open.Xattr, n.Xattr)
	open.Xattr[lastPathXattr] = []byte(path)
	t.move(t.stamp(&open), openID, strconv.FormatInt(n.ID, 16))
}

// retained is the inode of a file that is retained, or nil.
func (t *namespace) retained(number int64) *Inode {
	for _, n := range t.entriesOf(number) {
		if n.ParentID == openID {
			return n
		}
	}
	return nil
}

func fileOfRetained(n *Inode) File {
	f := File{Inode: *n, Path: string(n.Xattr[lastPathXattr]), Gone: true}
	f.Xattr = maps.Clone(n.Xattr)
	delete(f.Xattr, lastPathXattr)
	return f
}

// Retained is a file without a name, and its bytes that only the UFS is sure to have.
type Retained struct {
	Number int64
	Stored []Part
}

// Retained lists all files that wait for [Release].
func (s *Store) Retained() (all []Retained) {
	s.peek(func(t *tree) {
		for n := range t.children(openID, "") {
			all = append(all, t.retainedOf(n))
		}
	})
	return all
}

func (t *namespace) retainedOf(n *Inode) Retained {
	r := Retained{Number: n.FileNumber()}
	if n.Persistence == Persisted && n.Length > 0 {
		r.Stored = []Part{{n.ID, n.Length, n.BlockSize, true}}
	}
	for _, p := range t.partsOf(n.ID) {
		if p.Stored {
			r.Stored = append(r.Stored, p)
		}
	}
	return r
}

// Endangered lists the files that are retained, or are about to be, of which a record would take bytes from the UFS.
func (s *Store) Endangered(r *Record) (files []Retained) {
	if r.Over.File == 0 && r.Source.File == 0 || r.Kind == Attributes || r.Dir {
		return nil
	}
	s.peek(func(t *tree) {
		for _, id := range []int64{r.Over.File, r.Source.File} {
			if n := t.ownerOf(id); n != nil && n.FileNumber() != r.Patched && n.ID != r.File && (n.ParentID == openID || r.retains(n)) {
				if f := t.retainedOf(n); len(f.Stored) > 0 {
					files = append(files, f)
				}
			}
		}
	})
	return files
}

// ownerOf is the inode of a version, or the retained one that has it as a source; nil if there is none.
func (t *namespace) ownerOf(id int64) *Inode {
	if id == 0 || !t.numbering() {
		return nil
	}
	n := t.inode(id)
	if s := t.lists().source(id); n == nil && s != nil {
		return t.retained(s.Number)
	}
	return n
}

// retains says whether the command that a record holds is going to retain a file.
func (r *Record) retains(n *Inode) bool {
	if r.Held == "" {
		return false
	}
	c, _ := decode([]byte(r.Held)) // it was encoded here
	retainer, ok := c.(interface{ keeps(*Inode) bool })
	return ok && retainer.keeps(n)
}

// Release removes files that were retained. Its Result has the removed files.
type Release struct {
	Header
	Files []int64 // numbers
}

// Encode is the command as the log holds it.
func (c Release) Encode() []byte { return encode(c) }

func (c Release) name() string { return "release" }

func (c Release) apply(t *tree) (*Result, error) {
	for _, number := range c.Files {
		if n := t.retained(number); n != nil {
			t.forget(n)
		}
	}
	return &Result{}, nil
}
