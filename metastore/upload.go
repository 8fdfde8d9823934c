package metastore

import (
	"cmp"
	"path"
	"slices"
	"syscall"

	"goosefs/metastore/metapb"
)

// BeginUpload notes the upload of a file that is being written through: its token, then its handle, and later that it is filled. So any
// leader can complete or cancel it. It also notes the receipt of a [BeginPart].
type BeginUpload struct {
	Header
	File                int64
	Name, Token, Upload string
	Receipt             string // empty: it begins, in place of any with another token
	Length              int64  // that was filled

	// Early is the number of a file whose next version is uploaded while it is written: see [EarlyParts]. File is 0 then.
	Early   int64
	Mode    uint32 // that such an upload was begun with
	Follows bool   // see [Binding]

	// Mount is that of an upload that belongs to no file, and is only to be aborted. The Result has the number of its record as Reserved.
	Mount int64
}

// Encode is the command as the log holds it.
func (c BeginUpload) Encode() []byte { return encode(c) }

func (c BeginUpload) name() string { return "upload" }

func (c BeginUpload) apply(t *tree) (*Result, error) {
	if c.Early != 0 {
		return c.beginEarly(t)
	}
	if c.Mount != 0 {
		return c.logStray(t)
	}
	n, p, named := t.inode(c.File), "", false
	if n != nil {
		p, named = t.pathOf(n)
	}
	old := t.log().recordOf(c.File, Upload)
	if old != nil && old.Multipart != 0 && old.Upload == c.Upload && c.Receipt != "" {
		filled := *old
		filled.Receipt, filled.Length = c.Receipt, c.Length
		t.setRecord(&filled)
		return &Result{}, nil
	}
	if !named || n.Completed || t.s.mounts.nearest(p).ID == 0 || c.Receipt != "" && (old == nil || old.Upload != c.Upload) {
		return nil, errorf(c.name(), p, syscall.ESTALE, "File %d was removed, or replaced, while it was written", c.File)
	}
	if c.Receipt != "" || old != nil && old.Token == c.Token {
		filled := *old
		filled.Upload, filled.Receipt, filled.Length = c.Upload, c.Receipt, c.Length
		t.setRecord(&filled)
		return &Result{Inode: *n, Path: p}, nil
	}
	if old != nil {
		orphan := *old
		orphan.File = 0 // the leader cancels it
		t.setRecord(&orphan)
	}
	r := t.recordAt(Upload, p)
	r.File, r.Name, r.Token, r.Upload = c.File, c.Name, c.Token, c.Upload
	t.appendRecord(r)
	return &Result{Inode: *n, Path: p}, nil
}

func (c BeginUpload) logStray(t *tree) (*Result, error) {
	if !t.logging() || t.s.mounts.byID(c.Mount).ID == 0 {
		return nil, errorf(c.name(), c.Name, syscall.ESTALE, "Mount %d is gone", c.Mount)
	}
	r := &Record{Mount: c.Mount, Kind: Upload, Name: c.Name, Token: c.Token, Upload: c.Upload, Time: t.header.Time}
	t.appendRecord(r)
	return &Result{Reserved: int64(r.Seq)}, nil
}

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

func (e EarlyParts) record() *metapb.EarlyParts {
	if e.Seq == 0 {
		return nil
	}
	return &metapb.EarlyParts{Seq: e.Seq, Written: e.Written, KeepsName: e.KeepsName, Receipt: e.Receipt}
}

func earlyPartsOf(m *metapb.EarlyParts) EarlyParts {
	return EarlyParts{m.GetSeq(), m.GetWritten(), m.GetKeepsName(), m.GetReceipt()}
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
	if names := t.namesOf(number); len(names) == 1 && t.s.state.log.open {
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

func (t *logWriter) keepsName(put *Record) bool {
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

// Binding says how an early upload is tied to its file.
//
// A bucket completes an upload only under the key with which it was begun. If the file has another name by then, the log treats it as
// though it had been renamed just after its close: the object is made under the key, and a move follows. That needs a key that nothing
// else has taken, from which no object has been removed since, and a file with one name. A command that would spoil this displaces the
// upload, whose writer then begins another. But the writer of a pinned upload has released bytes. So the command waits, with a
// [HeldError], until that has published the file.
type Binding uint8

// The states. They are stored: do not reorder.
const (
	ToName    Binding = iota // format 14: the upload is of no use after a rename
	Follows                  // it can become the file
	Pinned                   // and stays so
	Displaced                // it cannot
)

// follows reports whether a record is an upload that can become its file under any name.
func (r *Record) follows() bool {
	return (r.Binding == Follows || r.Binding == Pinned) && !r.Tried && !r.Restored
}

// guardUploads is called before a command is applied. The command may still fail, which only costs a displaced upload.
func (t *tree) guardUploads(c command) error {
	var changed []*Record
	for _, seq := range t.log().following {
		u := t.log().records[seq]
		if !u.follows() {
			continue
		}
		displaced, left := t.effectOn(u, c)
		if displaced && u.Binding == Pinned {
			return &HeldError{Seq: seq, Wait: t.header.Wait}
		}
		next := *u
		if displaced {
			next.Binding = Displaced
		} else if left != "" && (u.From == "" || len(left) < len(u.From)) {
			next.From = left
		}
		if next != *u {
			changed = append(changed, &next)
		}
	}
	for _, u := range changed {
		t.setRecord(u)
	}
	return nil
}

// effectOn reports whether a command displaces an upload. left is the directory above its key that the command takes away, if any.
func (t *tree) effectOn(u *Record, c command) (displaced bool, left string) {
	root := t.s.mounts.byID(u.Mount).Path
	key := ChildPath(root, u.Name)
	above := func(p string) string {
		if p = path.Clean(p); p != key && inside(key, p) && len(p) > len(root) {
			return relative(p, root)
		}
		return ""
	}
	switch c := c.(type) {
	case Rename:
		return t.renameDisplaces(c, u, key), above(c.Src)
	case Delete:
		return false, above(c.Path)
	case CreateDirectory:
		return inside(path.Clean(c.Path), key) && t.hasLeft(u, key), ""
	case Link:
		return c.Number == u.Early || t.takes(c.Path, u, key), ""
	case CopyStored:
		original := t.inode(c.Original)
		return c.Path != "" && (original != nil && original.FileNumber() == u.Early || t.takes(c.Path, u, key)), ""
	case CreateFile, CreateSymlink, PublishFile, PutObject:
		paths, _ := changedPaths(c)
		return t.takes(paths[0], u, key), ""
	}
	return false, ""
}

// hasLeft reports whether the file of an upload has a name, which is not its key.
func (t *tree) hasLeft(u *Record, key string) bool {
	names := t.namesOf(u.Early)
	return len(names) > 0 && names[0].path != key
}

// takes reports whether a new file at a path would be in the way of a key that the file of an upload has left.
func (t *tree) takes(p string, u *Record, key string) bool {
	p = path.Clean(p)
	return (inside(p, key) || inside(key, p)) && t.hasLeft(u, key)
}

func (t *tree) renameDisplaces(c Rename, u *Record, key string) bool {
	src, dst := path.Clean(c.Src), path.Clean(c.Dst)
	if inside(key, src) {
		n := t.walk(key).inode // Amazon may complete no upload whose key was removed after it began
		return n != nil && n.FileNumber() == u.Early && t.stored(n).Exists()
	}
	if !t.takes(dst, u, key) {
		return false
	}
	moving := t.walk(src).inode
	if moving != nil && moving.Dir && inside(key, dst) {
		moving = t.walk(src + key[len(dst):]).inode
	}
	return moving != nil && (moving.FileNumber() != u.Early || !inside(key, dst))
}

// pin keeps an upload from being displaced, if it is not yet.
func (t *tree) pin(u *Record) {
	if u.follows() && u.File == 0 {
		pinned := *u
		pinned.Binding = Pinned
		t.setRecord(&pinned)
	}
}

// putUnderKey has the put of a version complete its upload, if that is worth a move, and the file was renamed before its close.
func (t *logWriter) putUnderKey(file int64) {
	u, put := t.log().recordOf(file, Upload), t.log().putOf(file)
	if u == nil || put == nil || !u.follows() || !u.KeepsName || put.Name == u.Name {
		return
	}
	vacant := t.walk(ChildPath(t.s.mounts.byID(u.Mount).Path, u.Name)).inode == nil
	plain := put.From == "" && put.Park == NotParked && !slices.ContainsFunc(t.partsOf(file), func(p Part) bool { return p.Stored })
	if !vacant || !plain || !put.mergeable() || !t.isLast(put) || t.awaitsClose(put) {
		return
	}
	first := *put
	first.Name, first.Over, first.Renamed = u.Name, Stored{}, false
	t.setRecord(&first)
	t.moveFromKey(u, put.Over, put.Client)
}

// moveFromKey logs the move of a version from the key of its upload to its name, and the removal of the directories that only the key needs.
func (t *logWriter) moveFromKey(u *Record, over Stored, client string) {
	n := *t.inode(u.File)
	n.Outdated = ""
	t.update(&n)
	at, _ := t.pathOf(&n)
	move := t.recordAt(Move, at)
	move.From, move.File, move.Source, move.Over, move.Length, move.Client = u.Name, n.ID, t.stored(&n), over, n.Length, client
	t.logDirs(path.Dir(at))
	t.appendRecord(move)
	root := t.s.mounts.byID(u.Mount).Path
	for dir := parentName(u.Name); u.From != "" && inside(dir, u.From) && t.walk(ChildPath(root, dir)).inode == nil; dir = parentName(dir) {
		t.appendRecord(&Record{Mount: u.Mount, Kind: Remove, Name: dir, Dir: true, Client: client, Time: t.header.Time})
	}
}
