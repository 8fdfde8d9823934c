package metastore

import (
	"maps"
	"strconv"

	"goosefs/metastore/metapb"
)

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
func (t *tree) unlink(f found, r Retention) {
	n := t.inode(f.inode.ID)
	if t.mirror(n, nil); !r.keeps(n) || len(t.namesOf(n.FileNumber())) > 1 {
		t.discard(n)
		return
	}
	t.retain(n, f.path)
}

// retain takes the last name of a file, which is at a path, and keeps the file.
func (t *tree) retain(n *Inode, path string) {
	open := *n
	open.Xattr = map[string][]byte{}
	maps.Copy(open.Xattr, n.Xattr)
	open.Xattr[lastPathXattr] = []byte(path)
	t.move(t.stamp(&open), openID, strconv.FormatInt(n.ID, 16))
}

// retained is the inode of a file that is retained, or nil.
func (t *tree) retained(number int64) *Inode {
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
	_ = s.read(func(t *tree) error { // a closed store has none
		for n := range t.children(openID, "") {
			all = append(all, t.retainedOf(n))
		}
		return nil
	})
	return all
}

func (t *tree) retainedOf(n *Inode) Retained {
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
	_ = s.read(func(t *tree) error { // of a closed store nothing is needed
		for _, id := range []int64{r.Over.File, r.Source.File} {
			if n := t.ownerOf(id); n != nil && n.FileNumber() != r.Patched && n.ID != r.File && (n.ParentID == openID || r.retains(n)) {
				if f := t.retainedOf(n); len(f.Stored) > 0 {
					files = append(files, f)
				}
			}
		}
		return nil
	})
	return files
}

// ownerOf is the inode of a version, or the retained one that has it as a source; nil if there is none.
func (t *tree) ownerOf(id int64) *Inode {
	if id == 0 || !t.numbering() {
		return nil
	}
	n := t.inode(id)
	if s := t.source(id); n == nil && s != nil {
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

func (c Release) fill(m *metapb.Command) {
	m.Body = &metapb.Command_Release{Release: &metapb.Release{Files: c.Files}}
}

func (c Release) apply(t *tree) (*Result, error) {
	for _, number := range c.Files {
		if n := t.retained(number); n != nil {
			t.forget(n)
		}
	}
	return &Result{}, nil
}
