package metastore

import (
	"cmp"
	"path"
	"syscall"
)

// EarlyParts says that a bucket has got parts of a patch while they were written.
//
// Such an early upload is an [Upload] record, so that any leader can abort it. It has no File until a patch attaches it to the version
// that it makes. The put of that version may complete it, which ends the record. Otherwise the leader aborts it. [Binding] says what renames do.
//
// A bucket takes attributes at the start of an upload. So the object has the Mode of the record, and the bucket's own time. If a program has
// set anything else by the time of the put, a change of attributes follows.
type EarlyParts struct {
	Seq     uint64 // of the record; 0: there is none
	Written int64  // the time of the last write; any other time of the file was set by a program
	// KeepsName says that much of the file is sent. So its put does not merge with a rename, which would send it again.
	KeepsName bool
	// Receipt is that of the whole file, if the cache has none of it. Nobody could read such a version before the bucket has it, so the
	// patch is held.
	Receipt string
}

// beginEarly returns the number of the record as Reserved.
func (c BeginUpload) beginEarly(t *tree) (*Result, error) {
	r := t.placeOfFile(c.Early)
	if r == nil || r.Name != c.Name {
		return nil, errorf(c.name(), c.Name, syscall.ESTALE, "File %d was removed, renamed or linked while it was written", c.Early)
	}
	if c.Follows {
		if held := t.log().records[t.log().of(r.Mount).lastTouching(r.Name, newest)]; held != nil && held.Held != "" {
			return nil, errorf(c.name(), c.Name, syscall.ESTALE, "File %d is being changed", c.Early) // by a command that has not seen the upload
		}
		r.Binding = Follows
	}
	r.Early, r.Mode, r.Token, r.Upload = c.Early, c.Mode, c.Token, c.Upload
	t.appendRecord(r)
	return &Result{Reserved: int64(r.Seq)}, nil
}

// placeOfFile begins a record for the only name of a file; nil if no UFS has such a one.
func (t *tree) placeOfFile(number int64) *Record {
	if names := t.namesOf(number); len(names) == 1 && t.s.mu.state.log.open {
		if r := t.recordAt(Upload, names[0].path); r.Mount != 0 {
			return r
		}
	}
	return nil
}

// earlyOf returns the early upload that a patch can attach, or nil.
func (t *tree) earlyOf(c PatchFile) *Record {
	u := t.log().records[c.Early.Seq]
	if u == nil || u.Early != c.Number || u.File != 0 || u.Tried || u.Restored || u.Binding == Displaced || !c.Persist {
		return nil
	}
	if place := t.placeOfFile(c.Number); place == nil || place.Mount != u.Mount || place.Name != u.Name && !u.follows() {
		return nil
	}
	return u
}

func (t *tree) attachEarly(c PatchFile, version int64) {
	if u := t.earlyOf(c); u != nil {
		attached := *u
		attached.File, attached.ModTime, attached.KeepsName = version, c.Early.Written, c.Early.KeepsName
		t.setRecord(&attached)
		t.putUnderKey(version)
	}
}

func (t *tree) keepsName(put *Record) bool {
	u := t.log().recordOf(put.File, Upload)
	return u != nil && u.KeepsName && !u.Tried && put.Park == NotParked
}

// Describes reports whether an early upload was begun with all attributes of its file.
func (r *Record) Describes(n *Inode) bool {
	return r.Mode == n.StoredMode() && r.ModTime == n.ModTime && len(n.UserXattr()) == 0
}

// settleEarly ends the early upload that a put has completed. A change of attributes takes the place of the put, if one is due.
func (t *tree) settleEarly(put *Record) {
	u := t.log().recordOf(put.File, Upload)
	if put.Kind != Put || u == nil || u.Early == 0 || u.Upload != put.Upload {
		return
	}
	t.endRecord(u)
	if n := t.inode(put.File); n != nil && !u.Describes(n) && t.log().records[put.Seq] == nil {
		t.setRecord(&Record{Seq: put.Seq, Mount: put.Mount, Kind: Attributes, Name: put.Name, File: n.ID, Over: t.stored(n), Client: put.Client, Time: put.Time})
	}
}

// plan is the put of a version whose bytes are only in its early upload.
func (c PatchFile) plan(t *tree) (*Record, error) {
	u := t.earlyOf(c)
	if u == nil || c.Early.Receipt == "" {
		return nil, nil
	}
	c.BlockSize = cmp.Or(c.BlockSize, t.s.options.BlockSize)
	versions, err := c.decide(t)
	if err != nil {
		return nil, err
	}
	v := versions[0]
	// A put that waits for the close of the version before would never end: the held record keeps that command out.
	if v.length != c.Size || c.Writes.Bytes() != c.Size || len(c.Writes) != 1 || len(c.Content) > 0 || v.inode.Withheld && t.log().putOf(v.inode.ID) != nil {
		return nil, nil
	}
	r := t.putRecord(v.path, &Inode{ID: c.ID, Mode: v.inode.Mode, Owner: v.inode.Owner, Group: v.inode.Group, Length: c.Size, BlockSize: c.BlockSize, ModTime: c.ModTime, Edit: t.editOf(v.inode)}, t.stored(v.inode))
	if r.Name != u.Name {
		r.Name, r.Over = u.Name, Stored{}
	}
	r.Token, r.Upload, r.Receipt = u.Token, u.Upload, c.Early.Receipt
	return r, nil
}

// patchStored applies a held patch whose version the UFS has now.
type patchStored struct {
	PatchFile
	settled Step
}

func (c patchStored) apply(t *tree) (*Result, error) {
	u, place := t.log().recordOf(c.ID, Upload), t.placeOfFile(c.Number)
	renamed := u != nil && u.Binding != ToName && place != nil && place.Name != u.Name
	var over Stored
	if renamed {
		over = t.stored(t.namesOf(c.Number)[0].inode)
	}
	c.Early, c.Persist = EarlyParts{}, false
	result, err := c.PatchFile.apply(t)
	if err != nil {
		return nil, err
	}
	n := result.Inode
	Entry{}.markArchived(&n)
	t.update(&n)
	if renamed {
		t.logDirs(path.Dir(result.Path))
	}
	t.notePersisted(&Record{File: n.ID}, c.settled)
	if renamed {
		t.moveFromKey(u, over, c.Client)
	}
	result.Inode = *t.inode(n.ID)
	return result, nil
}
