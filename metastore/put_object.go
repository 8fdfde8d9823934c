package metastore

import (
	"maps"
	"path"
	"slices"
	"strings"
	"syscall"
)

// PutObject gives a path a new file, as S3 does: it makes missing parents below the top directory, and replaces the file that has the name,
// in one step. The new file has a number of its own, so a program that has the old one open reads none of its bytes. It takes over the
// mode, owner and attributes. The Result has the Inode.
type PutObject struct {
	Header
	Path string

	// The bytes are those of ID, as in [PublishFile], or else those of Parts.
	ID, Length int64
	BlockSize  int64
	Content    []byte
	Upload     int64   // the [Multipart] upload that this completes
	Parts      []int64 // ids of some of its parts, in the order of their numbers; ENODATA if one is no part any more

	Mode        uint32 // of a file that replaces none; 0: 0644
	Description []byte // see [Inode.Description]
	Persist     bool   // the UFS is to get it
	IfAbsent    bool   // EEXIST if there is a file
	IfID        int64  // if not 0: ESTALE unless the path has this id
	Retention          // of what is replaced

	Implies bool // the parents that it makes get [ImpliedXattr]
	Dir     bool // it makes a directory in the place of a file, and replaces nothing
}

// Encode is the command as the log holds it.
func (c PutObject) Encode() []byte { return encode(c) }

func (c PutObject) name() string { return "put" }

// CanPut is why a [PutObject] could not give its file that path now, whatever its bytes are.
func (s *Store) CanPut(c PutObject) error {
	return s.read(func(t *tree) error {
		_, err := c.place(t)
		return err
	})
}

// place is the walk to the path, if the file can have it.
func (c PutObject) place(t *tree) (found, error) {
	clean, err := CleanPath(c.name(), c.Path)
	if err != nil {
		return found{}, err
	}
	top, _, below := strings.Cut(clean[1:], "/")
	if !below {
		return found{}, errorf(c.name(), clean, syscall.EINVAL, "%s is not below a top directory", clean)
	}
	if n := t.child(RootID, top); n == nil || !n.Dir {
		return found{}, errNotExist(c.name(), "/"+top)
	}
	f := t.walk(clean)
	switch old := f.inode; {
	case old == nil && !f.deepest.Dir:
		return f, errThrough(c.name(), clean, f.deepestPath, f.deepest)
	case old == nil && c.IfID != 0:
		return f, errStale(c.name(), clean, 0, c.IfID)
	case old == nil:
	case c.Dir:
		return f, errExists(c.name(), clean)
	case old.Dir:
		return f, errIsDir(c.name(), clean)
	case old.Symlink != "" || !old.Completed:
		return f, errorf(c.name(), clean, syscall.EBUSY, "%s cannot be replaced: it is a link, or is being written", clean)
	case c.IfAbsent:
		return f, errExists(c.name(), clean)
	case c.IfID != 0 && c.IfID != old.ID:
		return f, errStale(c.name(), clean, old.ID, c.IfID)
	}
	return f, t.writable(c.name(), clean)
}

// plain is the command that has the same bytes, unless they are parts.
func (c PutObject) plain() PublishFile {
	return PublishFile{ID: c.ID, Length: c.Length, BlockSize: c.BlockSize, Content: c.Content, Persist: c.Persist}
}

// decide changes nothing. parts are those that have bytes.
func (c PutObject) decide(t *tree) (f found, parts []UploadedPart, err error) {
	switch f, err = c.place(t); {
	case err != nil:
	case c.Upload == 0 && !c.Dir:
		err = c.plain().possible(t, f.path)
	case c.Persist && !t.logging():
		err = errorf(c.name(), f.path, syscall.ENOTSUP, "%s cannot be put before the write-back log is open", f.path)
	case !c.Dir:
		parts, err = t.chosenParts(c.name(), f.path, c.Upload, c.Parts)
	}
	return f, parts, err
}

func (c PutObject) apply(t *tree) (*Result, error) {
	f, parts, err := c.decide(t)
	if err != nil {
		return nil, err
	}
	if t.lists().uncached(parts) {
		return nil, errorf(c.name(), f.path, syscall.EAGAIN, "%s cannot have its name before the under file system has joined its parts", f.path)
	}
	if c.Dir {
		return &Result{Inode: *c.makeDir(t, f), Path: f.path}, nil
	}
	n, over := c.takeName(t, f)
	if c.Upload == 0 {
		n.ID = c.plain().takeID(t)
		c.plain().setContent(t, n)
	} else {
		PublishFile{BlockSize: c.BlockSize, Persist: c.Persist}.setContent(t, n)
		t.joinParts(n, f.path, c.Upload, parts)
	}
	n.describe(c.Description)
	t.insert(n)
	t.touchDir(n.ParentID, 1)
	t.logPut(f.path, n, over)
	return &Result{Inode: *n, Path: f.path}, nil
}

// makeParents makes the directories that are missing above the path, and returns the id of the last.
func (c PutObject) makeParents(t *tree, f found) int64 {
	v, _ := t.vacancyIn(c.name(), f, true) // place has looked
	parent := t.makeParents(v, false)
	for id := parent; c.Implies && id != v.dir.ID; {
		dir := *t.inode(id)
		dir.Xattr = map[string][]byte{ImpliedXattr: []byte(ImpliedValue)}
		maps.Copy(dir.Xattr, t.inode(id).Xattr)
		t.update(&dir)
		id = dir.ParentID
	}
	return parent
}

func (c PutObject) makeDir(t *tree, f found) *Inode {
	n := *t.makeDir(c.makeParents(t, f), path.Base(f.path), 0, false)
	n.Xattr = maps.Clone(n.Xattr)
	n.describe(c.Description)
	t.update(&n)
	if c.Persist {
		t.logDirs(f.path)
	}
	return t.inode(n.ID)
}

// takeName makes room for the file. It returns its inode, without id and bytes, and what the UFS has under the name.
func (c PutObject) takeName(t *tree, f found) (*Inode, Stored) {
	old := f.inode
	if old == nil {
		n := t.newInodeOf(0, c.makeParents(t, f), path.Base(f.path))
		n.Mode = modeOr(c.Mode, defaultFileMode)
		n.inherit(t.inode(n.ParentID))
		t.inheritGroup(n, t.inode(n.ParentID))
		return n, Stored{}
	}
	n, over := t.newInodeOf(0, old.ParentID, path.Base(f.path)), t.stored(old)
	n.Mode, n.Owner, n.Group, n.ACL = old.Mode&0o777, old.Owner, old.Group, old.ACL
	n.Xattr, n.Outdated, n.Edit = maps.Clone(old.Xattr), t.outdated(over), t.editOf(old)
	delete(n.Xattr, ArchivedXattr)
	t.unlink(f, c.Retention)
	t.touchDir(old.ParentID, -1)
	return n, over
}

// joinParts gives a file the bytes of some parts of an upload, which it ends. A file of several parts has the upload's id.
func (t *tree) joinParts(n *Inode, path string, upload int64, parts []UploadedPart) {
	var l list
	for _, p := range parts {
		l.extents = append(l.extents, p.extentAt(n.Length))
		l.parts = append(l.parts, p.ID)
		n.Length += p.Length
	}
	l = l.of(l.extents)
	t.endMultipart(path, upload, l.parts)
	switch n.ID = upload; len(parts) {
	case 0:
	case 1:
		n.ID, n.BlockSize = parts[0].ID, parts[0].BlockSize
		t.lists().setSource(n.ID, nil)
	default:
		n.Number, n.Patched = upload, true
		t.lists().set(patchedVersion{upload, upload}, l)
	}
}

// A [PutObject] with [Header.Wait] is held if only the UFS has some of its parts, or if it has a condition. Other programs may write the
// name too, so only the UFS can decide that, and nobody may see the bytes of a loser.

// ConditionalFormat is the first format with [Record.Conditional].
const ConditionalFormat = 17

// plan is the put that holds the command, if it needs one.
func (c PutObject) plan(t *tree) (*Record, error) {
	f, parts, err := c.decide(t)
	conditional := (c.IfAbsent || c.IfID != 0) && t.s.state.format >= ConditionalFormat
	if err != nil || !conditional && !t.lists().uncached(parts) {
		return nil, err
	}
	n, over := Inode{ID: c.ID, Length: c.Length, Mode: modeOr(c.Mode, defaultFileMode), BlockSize: c.BlockSize, ModTime: t.header.Time}, Stored{}
	if old := f.inode; old != nil {
		n.Mode, n.ACL, n.Edit, over = old.Mode, old.ACL, t.editOf(old), t.stored(old)
	} else {
		n.Owner, n.Group = t.header.User, t.header.Group
		n.inherit(f.deepest)
		t.inheritGroup(&n, f.deepest)
	}
	if c.Upload != 0 {
		n.ID, n.Length = c.Upload, lengthOf(parts)
	}
	r := t.putRecord(f.path, &n, over)
	if t.s.state.format >= contentSumFormat {
		r.HeldSum = checksum(c.Content)
	}
	if r.Conditional = conditional; len(parts) > 0 {
		r.Multipart = c.Upload
	}
	return r, nil
}

func lengthOf(parts []UploadedPart) (length int64) {
	for _, p := range parts {
		length += p.Length
	}
	return length
}

// HeldPut is the command of a record that holds a [PutObject], and otherwise empty.
func (r *Record) HeldPut() (c PutObject) {
	if r.Held != "" {
		held, _ := decode([]byte(r.Held)) // it was encoded here
		c, _ = held.(PutObject)
	}
	return c
}

// HeldDamaged reports whether the content of a held put differs from its checksum.
func (r *Record) HeldDamaged() bool {
	return r.Held != "" && r.HeldSum != 0 && r.HeldSum != checksum(r.HeldPut().Content)
}

// PartsJoinedBy lists the parts of a held put of a [Multipart] upload, in their order.
func (s *Store) PartsJoinedBy(r *Record) (parts []UploadedPart, err error) {
	err = s.read(func(t *tree) (err error) {
		_, parts, err = r.HeldPut().decide(t)
		return err
	})
	return parts, err
}

// putStored applies a held command whose file the UFS has now.
type putStored struct {
	PutObject
	version string
	weak    bool
}

func (c putStored) apply(t *tree) (*Result, error) {
	f, err := c.place(t)
	var parts []UploadedPart
	if err == nil && c.Upload != 0 {
		parts, err = t.chosenParts(c.name(), f.path, c.Upload, c.Parts)
	} else if err == nil {
		err = c.plain().possible(t, f.path)
	}
	if err != nil {
		return nil, err
	}
	n, _ := c.takeName(t, f)
	PublishFile{BlockSize: c.BlockSize}.setContent(t, n)
	if c.Upload != 0 {
		n.ID, n.Length = c.Upload, lengthOf(parts)
		t.endMultipart(f.path, c.Upload, nil)
	} else {
		n.ID, n.Length = c.plain().takeID(t), c.Length
		t.reaped = slices.DeleteFunc(t.reaped, func(id int64) bool { return id == n.ID }) // the end of the record would free its blocks
	}
	n.Persistence, n.Version, n.Weak, n.Outdated, n.SyncTime = Persisted, c.version, c.weak, "", t.header.Time
	n.Edit = NoEdit
	n.describe(c.Description)
	t.insert(n)
	t.touchDir(n.ParentID, 1)
	t.persistUp(n.ParentID)
	return &Result{Inode: *n, Path: f.path}, nil
}
