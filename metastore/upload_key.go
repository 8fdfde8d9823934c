package metastore

import (
	"path"
	"slices"
)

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
	root := t.s.mu.mounts.byID(u.Mount).Path
	key := join(root, u.Name)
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
func (t *tree) putUnderKey(file int64) {
	u, put := t.log().recordOf(file, Upload), t.log().putOf(file)
	if u == nil || put == nil || !u.follows() || !u.KeepsName || put.Name == u.Name {
		return
	}
	vacant := t.walk(join(t.s.mu.mounts.byID(u.Mount).Path, u.Name)).inode == nil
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
func (t *tree) moveFromKey(u *Record, over Stored, client string) {
	n := *t.inode(u.File)
	n.Outdated = ""
	t.update(&n)
	at, _ := t.pathOf(&n)
	move := t.recordAt(Move, at)
	move.From, move.File, move.Source, move.Over, move.Length, move.Client = u.Name, n.ID, t.stored(&n), over, n.Length, client
	t.logDirs(path.Dir(at))
	t.appendRecord(move)
	root := t.s.mu.mounts.byID(u.Mount).Path
	for dir := parentName(u.Name); u.From != "" && inside(dir, u.From) && t.walk(join(root, dir)).inode == nil; dir = parentName(dir) {
		t.appendRecord(&Record{Mount: u.Mount, Kind: Remove, Name: dir, Dir: true, Client: client, Time: t.header.Time})
	}
}
