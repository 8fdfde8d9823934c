package metastore

import (
	"cmp"
	"path"
	"strings"
	"syscall"
)

// CreateFile makes a file that is not yet complete. Its Result has the Inode.
// There is no replacing: a path that exists is EEXIST.
type CreateFile struct {
	Header
	Path      string
	Mode      uint32 // 0: 0644
	BlockSize int64  // 0: the store's
	Recursive bool   // make missing parents
	// Persisted: the bytes will go to the UFS while they are written. Until it is
	// complete the file is ToBePersisted; parents that are made are Persisted.
	Persisted bool
	// CopyOf is the id of the file that a job copies to Path. If that has a copy of it already, the Result is the copy, or, if it
	// is not complete, a new file in its place: whoever wrote it is gone.
	CopyOf int64
	// Withheld marks a file that is to be persisted when it is complete, although its writer will not ask for that.
	Withheld bool
}

// Encode is the command as the log holds it.
func (c CreateFile) Encode() []byte { return encode(c) }

func (c CreateFile) name() string { return "create" }

func (c CreateFile) apply(t *tree) (*Result, error) {
	clean, err := CleanPath(c.name(), c.Path)
	if err != nil {
		return nil, err
	}
	f := t.walk(clean)
	if f.inode != nil && f.inode.Dir {
		return nil, errorf(c.name(), f.path, syscall.EEXIST,
			"%s already exists. Directories cannot be overwritten with create", f.path)
	}
	earlier := f.inode
	if c.CopyOf != 0 && earlier != nil && earlier.CopyOf == c.CopyOf {
		if earlier.Completed {
			return &Result{Inode: *earlier, Path: f.path}, nil
		}
		f.inode, f.deepest, f.deepestPath = nil, t.inode(earlier.ParentID), path.Dir(f.path)
	}
	v, err := t.vacancyIn(c.name(), f, c.Recursive)
	if err != nil {
		return nil, err
	}
	if c.BlockSize < 0 {
		return nil, errorf(c.name(), v.path, syscall.EINVAL, "Invalid block size %d", c.BlockSize)
	}
	if earlier != nil {
		t.discard(earlier)
		t.touchDir(earlier.ParentID, -1)
	}
	parent := t.makeParents(v, c.Persisted)
	n := t.newInode(parent, v.name())
	n.Mode = modeOr(c.Mode, defaultFileMode)
	n.BlockSize = cmp.Or(c.BlockSize, t.s.options.BlockSize)
	n.CopyOf, n.Withheld = c.CopyOf, c.Withheld
	if c.Persisted {
		n.Persistence = ToBePersisted
	}
	n.inherit(t.inode(parent))
	t.inheritGroup(n, t.inode(parent))
	t.insert(n)
	t.touchDir(parent, 1)
	return &Result{Inode: *n, Path: v.path}, nil
}

// vacancy is a path at which something can be created.
type vacancy struct {
	path  string
	dir   *Inode   // the deepest directory that exists
	names []string // what is missing below it; the last is the thing itself
}

func (v vacancy) name() string { return v.names[len(v.names)-1] }

// vacancyAt is the vacancy at path. With recursive its parents may be missing.
func (t *tree) vacancyAt(op, path string, recursive bool) (vacancy, error) {
	clean, err := CleanPath(op, path)
	if err != nil {
		return vacancy{}, err
	}
	return t.vacancyIn(op, t.walk(clean), recursive)
}

// vacancyIn is the vacancy at the end of a walk.
func (t *tree) vacancyIn(op string, f found, recursive bool) (vacancy, error) {
	clean := f.path
	switch {
	case f.inode != nil:
		return vacancy{}, errExists(op, clean)
	case !f.deepest.Dir:
		return vacancy{}, errThrough(op, clean, f.deepestPath, f.deepest)
	}
	names := strings.Split(relative(clean, f.deepestPath), "/")
	if len(names) > 1 && !recursive {
		return vacancy{}, errNotExist(op, clean[:strings.LastIndexByte(clean, '/')])
	}
	if err := t.writable(op, clean); err != nil {
		return vacancy{}, err
	}
	return vacancy{path: clean, dir: f.deepest, names: names}, nil
}

// makeParents makes the directories that are missing above the vacancy and
// returns the id of the last.
func (t *editor) makeParents(v vacancy, persisted bool) int64 {
	if persisted {
		t.persistUp(v.dir.ID)
	}
	parent := v.dir.ID
	for _, name := range v.names[:len(v.names)-1] {
		parent = t.makeDir(parent, name, 0, persisted).ID
	}
	return parent
}

func (t *editor) makeDir(parent int64, name string, mode uint32, persisted bool) *Inode {
	n := t.newInode(parent, name)
	n.Dir, n.Completed = true, true
	n.Mode = modeOr(mode, defaultDirMode)
	if persisted {
		n.Persistence = Persisted
	}
	dir := t.inode(parent)
	n.inherit(dir)
	t.inheritGroup(n, dir)
	n.inheritWriteType(dir)
	t.insert(n)
	t.touchDir(parent, 1)
	return n
}

// newInode is an inode made now by the command's caller, with the next id or that of a listed change.
func (t *editor) newInode(parent int64, name string) *Inode {
	if t.listed != nil {
		t.reserved().use(t.listed.ID)
		return t.newInodeOf(t.listed.ID, parent, name)
	}
	return t.newInodeOf(t.newID(), parent, name)
}

// newInodeOf is newInode with an id that was reserved.
func (t *editor) newInodeOf(id, parent int64, name string) *Inode {
	h, now := t.header, t.shownTime()
	return t.stampStatus(&Inode{
		ID: id, ParentID: parent, Name: strings.Clone(name), // of a path, which would stay with it
		Owner: h.User, Group: h.Group,
		CreateTime: h.Time, ModTime: now, AccessTime: now,
	})
}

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
	if m := t.s.mounts.nearest(clean); !c.Persisted || n.Persistence != NotPersisted || m.ID == 0 || m.ReadOnly || m.Path == clean {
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

// CreateSymlink makes a symbolic link. Its Result has the Inode. What the link leads
// to need not exist, and the namespace does not follow it: a path through a link
// is ENOTDIR. Only a UFS that [KeepsLinks] gets it.
type CreateSymlink struct {
	Header
	Path      string
	Target    string // 1 to 4,095 bytes, none of them NUL
	Mode      uint32 // 0: 0777
	Recursive bool   // make missing parents
}

// maxTarget is the longest target that a kernel takes.
const maxTarget = maxPath - 1

// Encode is the command as the log holds it.
func (c CreateSymlink) Encode() []byte { return encode(c) }

func (c CreateSymlink) name() string { return "symlink" }

func (c CreateSymlink) apply(t *tree) (*Result, error) {
	v, err := t.vacancyAt(c.name(), c.Path, c.Recursive)
	if err != nil {
		return nil, err
	}
	switch {
	case c.Target == "":
		return nil, errorf(c.name(), v.path, syscall.EINVAL, "Symbolic link %s needs a target", v.path)
	case len(c.Target) > maxTarget:
		return nil, errorf(c.name(), v.path, syscall.ENAMETOOLONG, "The target of symbolic link %s has %d bytes, at most %d are allowed",
			v.path, len(c.Target), maxTarget)
	case strings.IndexByte(c.Target, 0) >= 0:
		return nil, errorf(c.name(), v.path, syscall.EINVAL, "The target %q of symbolic link %s contains a NUL byte", c.Target, v.path)
	}
	parent := t.makeParents(v, false)
	n := t.newInode(parent, v.name())
	t.inheritGroup(n, t.inode(parent))
	n.Symlink, n.Completed, n.Described = c.Target, true, t.describedOfNewLink()
	n.Length, n.BlockSize = int64(len(c.Target)), t.s.options.BlockSize
	n.Mode = modeOr(c.Mode, defaultLinkMode)
	t.insert(n)
	t.touchDir(parent, 1)
	t.logLink(v.path, n)
	return &Result{Inode: *n, Path: v.path}, nil
}

// logLink has the UFS get a new link, if it is to.
func (t *logWriter) logLink(p string, n *Inode) {
	if t.logging() && t.header.Store&KeepsLinks != 0 {
		t.logFile(t.putRecord(p, n, Stored{}))
	}
}

// CompleteFile ends the writing of a file: from now on it has a length and can
// be read.
type CompleteFile struct {
	Header
	Path        string
	IfID        int64 // if not 0: ESTALE unless the file has this id
	Length      int64
	Persistence Persistence // not Lost
	Version     string      `pb:"ObjectVersion"` // of the UFS object, if it is Persisted and known
	Weak        bool
}

// Encode is the command as the log holds it.
func (c CompleteFile) Encode() []byte { return encode(c) }

func (c CompleteFile) name() string { return "complete" }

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
