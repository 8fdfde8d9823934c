package metastore

import (
	"cmp"
	"path"
	"strconv"
	"strings"
)

// logState is what the write-back log has besides its records.
type logState struct {
	open        bool
	last        uint64 // number that was given to a record
	lastRemoval uint64 // of a destructive record
	// guarded is the last destructive record after which something new came. The puts before it must arrive even if their files are
	// removed: that record may remove the only older copy.
	guarded  uint64
	restored bool // from a backup, while the log was not open
}

func (t *tree) log() *logIndex { return t.s.mu.log }

// logging says whether the command has to log what it changes.
func (t *tree) logging() bool { return t.s.mu.state.log.open && !t.settling }

// recordAt begins a record about a clean path. Its Mount is 0 if the path is in none.
func (t *tree) recordAt(kind RecordKind, p string) *Record {
	m := t.s.mu.mounts.nearest(p)
	return &Record{Kind: kind, Mount: m.ID, Name: relative(p, max(m.Path, "/")), Client: t.header.Client, Time: t.header.Time}
}

func (t *tree) putRecord(p string, n *Inode, over Stored) *Record {
	r := t.recordAt(Put, p)
	r.File, r.Over, r.Length, r.BlockSize, r.Link = n.ID, over, n.Length, n.BlockSize, n.Symlink
	r.Mode, r.HasMode, r.ModTime = n.UFSMode(), true, n.ufsModTime()
	r.Owner, r.Group = t.ownersOf(n)
	if over.Exists() {
		r.Edit = n.Edit
	}
	if n.Patched {
		r.Patched = n.Number
	}
	return r
}

func (t *tree) mkdirRecord(p string, n *Inode) *Record {
	r := t.recordAt(Mkdir, p)
	r.File, r.Dir, r.Mode, r.HasMode = n.ID, true, n.UFSMode(), true
	r.Owner, r.Group = t.ownersOf(n)
	return r
}

// logPut has the UFS get a file, if that is to be persisted.
func (t *tree) logPut(p string, n *Inode, over Stored) {
	if t.logging() && n.queued() {
		t.logFile(t.putRecord(p, n, over))
	}
}

// logFile appends a put, after the directories that it needs.
func (t *tree) logFile(r *Record) {
	if r.Mount != 0 {
		t.logDirs(path.Dir(join(t.s.mu.mounts.byID(r.Mount).Path, r.Name)))
		t.appendRecord(r)
	}
}

// logDirs has the UFS get a directory and those above it, as far as they are only here. Nothing else can be in them there.
func (t *tree) logDirs(p string) {
	dir := *t.walk(p).inode
	if dir.Persistence != NotPersisted || dir.MountID != 0 || t.s.mu.mounts.nearest(p).ID == 0 {
		return
	}
	t.logDirs(path.Dir(p))
	dir.Persistence, dir.ChildrenLoaded, dir.SyncTime = ToBePersisted, true, t.header.Time
	t.update(&dir)
	t.appendRecord(t.mkdirRecord(p, &dir))
}

// appendRecord gives a record its number, and merges it with an earlier one if it can.
func (t *tree) appendRecord(r *Record) {
	st := &t.s.mu.state.log
	st.last++
	r.Seq = st.last
	t.setRecord(r)
	t.log().of(r.Mount).noteWrite(r)
	t.merge(r)
	if r = t.log().records[r.Seq]; r == nil {
		return
	}
	if r.Kind == Put || r.Kind == Move {
		st.guarded = max(st.guarded, st.lastRemoval)
	}
	if r.Destructive() {
		st.lastRemoval = r.Seq
	}
}

// setRecord writes a record, which is not to be changed afterwards.
func (t *tree) setRecord(r *Record) {
	t.put(pendingKey(r.Seq), encodeRecord(r))
	t.s.mu.logWatch.note(r.Seq)
	if old := t.log().records[r.Seq]; old != nil {
		t.log().replace(old, r)
		t.release(old)
		return
	}
	t.log().index(r, true)
}

// endRecord takes a record out of the log.
func (t *tree) endRecord(r *Record) {
	t.put(pendingKey(r.Seq), nil)
	t.s.mu.logWatch.note(r.Seq)
	t.log().index(r, false)
	t.release(r)
	if r.Kind == RemoveTree {
		if root := t.inode(r.File); root != nil && root.ParentID == keptID {
			t.trash(root)
		}
	}
}

// release frees the bytes that only a record has kept.
func (t *tree) release(r *Record) {
	if r.Patched != 0 {
		t.ended = append(t.ended, patchedVersion{r.Patched, r.File})
	}
	if r.Bytes() == 0 || t.log().putOf(r.File) != nil || t.inode(r.File) != nil || r.Conditional && t.log().recordOf(r.File, Put) != nil {
		return
	}
	t.dropContent(&Inode{ID: r.File, Length: r.Length})
	t.reaped = append(t.reaped, r.File)
}

// touchUpload tells the leader that a file is no longer being written.
func (t *tree) touchUpload(file int64) {
	if r := t.log().recordOf(file, Upload); r != nil {
		t.s.mu.logWatch.note(r.Seq)
	}
}

// isStored says whether the UFS has, or is to get, this very version of a file.
func (t *tree) isStored(n *Inode) bool {
	return n.Persistence == Persisted || n.Symlink != "" && n.Version != "" || t.log().putOf(n.ID) != nil
}

// stored is what the UFS has under the name of a file once it has followed all records.
func (t *tree) stored(n *Inode) Stored {
	switch id, awaited := strings.CutPrefix(n.Outdated, awaitingMark); {
	case n.Dir:
		return Stored{}
	case t.isStored(n):
		return Stored{File: n.ID, Version: n.Version}
	case awaited:
		file, _ := strconv.ParseInt(id, 16, 64) // awaiting wrote it
		return Stored{File: file}
	}
	return Stored{File: t.replacedOpenFile(n), Version: n.Outdated}
}

// awaitingMark begins an [Inode.Outdated] whose version is not known yet. No version begins so.
const awaitingMark = "\x00"

// awaiting stands for the version that the records about a file will leave in the UFS.
func awaiting(file int64) string { return awaitingMark + strconv.FormatInt(file, 16) }

// outdated is the [Inode.Outdated] of a file that takes the place of what is stored.
func (t *tree) outdated(s Stored) string {
	if t.log().changing(s.File) {
		return awaiting(s.File)
	}
	return s.Version
}

// queued says whether a file is complete and to be persisted.
func (n *Inode) queued() bool { return !n.Dir && n.Completed && n.Persistence == ToBePersisted }

// ufsModTime is the time of an inode for a [Record], in which 0 is none.
func (n *Inode) ufsModTime() int64 { return cmp.Or(n.ModTime, 1) }

// UFSMode is the mode of an inode in its UFS, which has no access control lists. There the group gets the rights of its own entry,
// not the mask, which may allow more.
func (n *Inode) UFSMode() uint32 {
	for _, e := range n.ACL {
		if e.Kind == ACLOwningGroup {
			return n.Mode&0o707 | e.Rights<<3
		}
	}
	return n.Mode & 0o777
}
