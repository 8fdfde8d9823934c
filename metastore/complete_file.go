package metastore

import (
	"cmp"
	"syscall"

	"goosefs/metastore/metapb"
)

// CompleteFile ends the writing of a file: from now on it has a length and can
// be read.
type CompleteFile struct {
	Header
	Path        string
	IfID        int64 // if not 0: ESTALE unless the file has this id
	Length      int64
	Persistence Persistence // not Lost
	Version     string      // of the UFS object, if it is Persisted and known
	Weak        bool
}

// Encode is the command as the log holds it.
func (c CompleteFile) Encode() []byte { return encode(c) }

func (c CompleteFile) name() string { return "complete" }

func (c CompleteFile) fill(m *metapb.Command) {
	m.Body = &metapb.Command_CompleteFile{CompleteFile: &metapb.CompleteFile{
		Path: c.Path, IfId: c.IfID, Length: c.Length, Persistence: metapb.Persistence(c.Persistence),
		ObjectVersion: c.Version, Weak: c.Weak,
	}}
}

func completeFileOf(h Header, m *metapb.CompleteFile) CompleteFile {
	return CompleteFile{Header: h, Path: m.Path, IfID: m.IfId, Length: m.Length,
		Persistence: Persistence(m.Persistence), Version: m.ObjectVersion, Weak: m.Weak}
}

// file is the file, if it can be completed.
func (c CompleteFile) file(t *tree) (found, error) {
	f, err := t.existing(c.name(), c.Path)
	if err != nil {
		return f, err
	}
	switch n := f.inode; {
	case n.Dir:
		return f, errIsDir(c.name(), f.path)
	case c.IfID != 0 && c.IfID != n.ID:
		return f, errStale(c.name(), f.path, n.ID, c.IfID)
	case n.Completed:
		return f, errorf(c.name(), f.path, syscall.EBUSY, "File %s already completed", f.path)
	case c.Length < 0:
		return f, errorf(c.name(), f.path, syscall.EINVAL, "Invalid file length %d", c.Length)
	case c.Persistence > Persisted:
		return f, errorf(c.name(), f.path, syscall.EINVAL, "A file cannot be completed as %s", c.Persistence)
	}
	return f, t.writable(c.name(), f.path)
}

// plan is the put of a file that is written through. Its upload comes from the record of [BeginUpload], if there is one.
func (c CompleteFile) plan(t *tree) (*Record, error) {
	f, err := c.file(t)
	if err != nil {
		return nil, err
	}
	n := *f.inode
	n.Length, n.ModTime = c.Length, t.header.Time
	r := t.putRecord(f.path, &n, t.stored(&n))
	r.Placed = n.Version // a leader of format 7 notes it before it gives the file its name
	if u := t.log().recordOf(n.ID, Upload); u != nil && u.Name == r.Name && u.Receipt != "" {
		r.Token, r.Upload, r.Receipt = u.Token, u.Upload, u.Receipt
		r.ModTime = cmp.Or(u.ModTime, r.ModTime) // of an earlier try, whose work a folder knows by it
	}
	return r, nil
}

func (c CompleteFile) apply(t *tree) (*Result, error) {
	f, err := c.file(t)
	if err != nil {
		return nil, err
	}
	n := *f.inode
	n.Completed, n.Withheld = true, false
	n.Length = c.Length
	n.Persistence = c.Persistence
	n.Version, n.Weak = c.Version, c.Weak
	n.ModTime = t.header.Time
	t.stampBytes(&n, 0)
	if n.Persistence == Persisted {
		t.persistUp(n.ParentID)
	}
	t.update(&n)
	t.logPut(f.path, &n, t.stored(&n))
	t.touchUpload(n.ID)
	return &Result{Inode: n, Path: f.path}, nil
}
