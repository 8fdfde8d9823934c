package metastore

import "slices"

// A [PutObject] with [Header.Wait] is held if only the UFS has some of its parts, or if it has a condition. Other programs may write the
// name too, so only the UFS can decide that, and nobody may see the bytes of a loser.

// ConditionalFormat is the first format with [Record.Conditional].
const ConditionalFormat = 17

// plan is the put that holds the command, if it needs one.
func (c PutObject) plan(t *tree) (*Record, error) {
	f, parts, err := c.decide(t)
	conditional := (c.IfAbsent || c.IfID != 0) && t.s.mu.state.format >= ConditionalFormat
	if err != nil || !conditional && !t.uncached(parts) {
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
	if t.s.mu.state.format >= contentSumFormat {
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
