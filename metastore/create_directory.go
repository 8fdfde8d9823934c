package metastore

import "goosefs/metastore/metapb"

// CreateDirectory makes a directory. Its Result has the Inode.
type CreateDirectory struct {
	Header
	Path        string
	Mode        uint32 // 0: 0755
	Recursive   bool   // make missing parents
	AllowExists bool   // a directory that exists is not an error, and is not changed
	Persisted   bool   // it is in the UFS too, and so are its parents; once the write-back log is open: is to be
}

// Encode is the command as the log holds it.
func (c CreateDirectory) Encode() []byte { return encode(c) }

func (c CreateDirectory) name() string { return "mkdir" }

func (c CreateDirectory) fill(m *metapb.Command) {
	m.Body = &metapb.Command_CreateDirectory{CreateDirectory: &metapb.CreateDirectory{
		Path: c.Path, Mode: c.Mode, Recursive: c.Recursive, AllowExists: c.AllowExists, Persisted: c.Persisted,
	}}
}

func createDirectoryOf(h Header, m *metapb.CreateDirectory) CreateDirectory {
	return CreateDirectory{Header: h, Path: m.Path, Mode: m.Mode, Recursive: m.Recursive,
		AllowExists: m.AllowExists, Persisted: m.Persisted}
}

// plan is the making of the directory, with its parents, unless the UFS has it or is to get it.
func (c CreateDirectory) plan(t *tree) (*Record, error) {
	clean, err := CleanPath(c.name(), c.Path)
	if err != nil {
		return nil, err
	}
	f := t.walk(clean)
	n := f.inode
	if !c.AllowExists || n == nil || !n.Dir {
		v, err := t.vacancyIn(c.name(), f, c.Recursive)
		if err != nil {
			return nil, err
		}
		n = &Inode{Dir: true, Mode: modeOr(c.Mode, defaultDirMode), Owner: t.header.User, Group: t.header.Group}
		n.inherit(v.dir)
		t.inheritGroup(n, v.dir)
	}
	if m := t.s.mu.mounts.nearest(clean); !c.Persisted || n.Persistence != NotPersisted || m.ID == 0 || m.ReadOnly || m.Path == clean {
		return nil, nil
	}
	return t.mkdirRecord(clean, n), nil
}

func (c CreateDirectory) apply(t *tree) (*Result, error) {
	clean, err := CleanPath(c.name(), c.Path)
	if err != nil {
		return nil, err
	}
	f := t.walk(clean)
	logged := c.Persisted && t.logging()
	n := f.inode
	if !c.AllowExists || n == nil || !n.Dir {
		v, err := t.vacancyIn(c.name(), f, c.Recursive)
		if err != nil {
			return nil, err
		}
		persisted := c.Persisted && !logged
		n = t.makeDir(t.makeParents(v, persisted), v.name(), c.Mode, persisted)
	}
	switch {
	case logged && t.writable(c.name(), clean) == nil:
		t.logDirs(clean)
	case t.settling:
		t.persistUp(n.ID)
	}
	return &Result{Inode: *t.inode(n.ID), Path: clean}, nil
}
