package metastore

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"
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

func (t *namespace) log() *logIndex { return t.s.log }

// logWriter appends records to the write-back log, merges them and ends them, and updates the inodes that they are about.
type logWriter struct {
	editor
	// settling says that the UFS has made the command's change already, so nothing is logged or refused.
	settling bool
}

// logging says whether the command has to log what it changes.
func (t *logWriter) logging() bool { return t.s.state.log.open && !t.settling }

// recordAt begins a record about a clean path. Its Mount is 0 if the path is in none.
func (t *logWriter) recordAt(kind RecordKind, p string) *Record {
	m := t.s.mounts.nearest(p)
	return &Record{Kind: kind, Mount: m.ID, Name: relative(p, max(m.Path, "/")), Client: t.header.Client, Time: t.header.Time}
}

func (t *logWriter) putRecord(p string, n *Inode, over Stored) *Record {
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

func (t *logWriter) mkdirRecord(p string, n *Inode) *Record {
	r := t.recordAt(Mkdir, p)
	r.File, r.Dir, r.Mode, r.HasMode = n.ID, true, n.UFSMode(), true
	r.Owner, r.Group = t.ownersOf(n)
	return r
}

// logPut has the UFS get a file, if that is to be persisted.
func (t *logWriter) logPut(p string, n *Inode, over Stored) {
	if t.logging() && n.queued() {
		t.logFile(t.putRecord(p, n, over))
	}
}

// logFile appends a put, after the directories that it needs.
func (t *logWriter) logFile(r *Record) {
	if r.Mount != 0 {
		t.logDirs(path.Dir(ChildPath(t.s.mounts.byID(r.Mount).Path, r.Name)))
		t.appendRecord(r)
	}
}

// logDirs has the UFS get a directory and those above it, as far as they are only here. Nothing else can be in them there.
func (t *logWriter) logDirs(p string) {
	dir := *t.walk(p).inode
	if dir.Persistence != NotPersisted || dir.MountID != 0 || t.s.mounts.nearest(p).ID == 0 {
		return
	}
	t.logDirs(path.Dir(p))
	dir.Persistence, dir.ChildrenLoaded, dir.SyncTime = ToBePersisted, true, t.header.Time
	t.update(&dir)
	t.appendRecord(t.mkdirRecord(p, &dir))
}

// appendRecord gives a record its number, and merges it with an earlier one if it can.
func (t *logWriter) appendRecord(r *Record) {
	st := &t.s.state.log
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
func (t *editor) setRecord(r *Record) {
	t.put(pendingKey(r.Seq), encodeRecord(r))
	t.s.logWatch.note(r.Seq)
	if old := t.log().records[r.Seq]; old != nil {
		t.log().replace(old, r)
		t.release(old)
		return
	}
	t.log().index(r, true)
}

// endRecord takes a record out of the log.
func (t *logWriter) endRecord(r *Record) {
	t.put(pendingKey(r.Seq), nil)
	t.s.logWatch.note(r.Seq)
	t.log().index(r, false)
	t.release(r)
	if r.Kind == RemoveTree {
		if root := t.inode(r.File); root != nil && root.ParentID == keptID {
			t.trash(root)
		}
	}
}

// release frees the bytes that only a record has kept.
func (t *editor) release(r *Record) {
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
func (t *editor) touchUpload(file int64) {
	if r := t.log().recordOf(file, Upload); r != nil {
		t.s.logWatch.note(r.Seq)
	}
}

// isStored says whether the UFS has, or is to get, this very version of a file.
func (t *namespace) isStored(n *Inode) bool {
	return n.Persistence == Persisted || n.Symlink != "" && n.Version != "" || t.log().putOf(n.ID) != nil
}

// stored is what the UFS has under the name of a file once it has followed all records.
func (t *logWriter) stored(n *Inode) Stored {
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
func (t *logWriter) outdated(s Stored) string {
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

// Withholding keeps a file that is being written from its UFS, where readers would take it for complete. Clients of the cluster see it.
//
// A withheld file is ToBePersisted, and as durable as any pending one. It has no put, so no other change waits for it, and
// [Inode.Outdated] names the object that it will replace. The exception is a close that may be the last one. The program goes on at once,
// and its next changes must come behind the file. So the put is logged, but is not claimed before the writer has said which it was.
//
// A withheld version has no bytes of a version that was not withheld. So it depends on no object in the UFS, and holds back nothing that
// has been synced or closed.
type Withholding uint8

// The states. They are stored and sent: do not reorder.
const (
	NotWithheld     Withholding = iota
	WithheldOpen                // it has no put
	WithheldClosing             // its put keeps a place in the log
)

// SetWithholding moves a withheld version to another state. It does nothing to any other.
type SetWithholding struct {
	Header
	File int64       // id
	To   Withholding `pb:"Withholding"`
}

// Encode is the command as the log holds it.
func (c SetWithholding) Encode() []byte { return encode(c) }

func (c SetWithholding) name() string { return "withhold" }

func (c SetWithholding) apply(t *tree) (*Result, error) {
	n, p := t.withheld(c.File)
	switch {
	case n == nil:
	case c.To == WithheldOpen:
		t.withdrawPut(n)
	case c.To != WithheldClosing:
		t.endWithholding(n)
	case t.log().putOf(n.ID) == nil:
		t.logPut(p, n, t.stored(n))
	}
	return &Result{}, nil
}

// withheld returns a version and its path if it is withheld, and otherwise nil. One that has lost its name is not.
func (t *logWriter) withheld(id int64) (*Inode, string) {
	if n := t.inode(id); n != nil && n.Withheld && n.queued() {
		if p, named := t.pathOf(n); named {
			return n, p
		}
	}
	return nil, ""
}

// awaitsClose reports whether a record only keeps the place of a withheld file.
func (t *logWriter) awaitsClose(r *Record) bool {
	if r.Kind != Put {
		return false
	}
	n, _ := t.withheld(r.File)
	return n != nil
}

// endWithholding has the UFS get a file, and returns its inode.
func (t *logWriter) endWithholding(old *Inode) *Inode {
	if !old.Withheld {
		return old
	}
	n, over := *old, t.stored(old)
	n.Withheld = false
	t.update(&n)
	if r := t.log().putOf(n.ID); r != nil {
		t.s.logWatch.note(r.Seq)
		t.merge(r)
	} else if p, named := t.pathOf(&n); named {
		t.logPut(p, &n, over)
	}
	t.putUnderKey(n.ID)
	return t.inode(n.ID)
}

// mayStayWithheld reports whether a file is withheld, and no other change depends on its put.
func (t *logWriter) mayStayWithheld(n *Inode) bool {
	r := t.log().putOf(n.ID)
	return n.Withheld && (r == nil || r.mergeable() && r.From == "" && len(t.log().byFile[n.ID].after(r.Seq)) == 0)
}

// withdrawPut takes the put of a withheld file out of the log, or else lets it run. It returns the file's inode.
func (t *logWriter) withdrawPut(old *Inode) *Inode {
	if !t.mayStayWithheld(old) {
		return t.endWithholding(old)
	}
	r := t.log().putOf(old.ID)
	if r == nil {
		return old
	}
	t.endRecord(r)
	n := *old
	n.Outdated, n.Edit = t.outdated(r.Over), r.Edit
	t.update(&n)
	return &n
}

// withholding decides the state of the version that a patch makes of a file.
func (c PatchFile) withholding(t *tree, old *Inode) Withholding {
	switch {
	case !c.Persist || old.Linked || c.kept(old) > 0 && !t.mayStayWithheld(old):
		return NotWithheld
	case !c.Same || !old.Withheld:
		return c.Withholding
	case t.log().putOf(old.ID) != nil:
		return WithheldClosing
	}
	return WithheldOpen
}

// replacedOpenFile returns the id of the retained file whose object a withheld one will replace, or 0. The put waits until that is cached.
func (t *logWriter) replacedOpenFile(n *Inode) int64 {
	if !n.Withheld || n.Outdated == "" {
		return 0
	}
	p, _ := t.pathOf(n)
	for open := range t.children(openID, "") {
		if open.Version == n.Outdated && fileOfRetained(open).Path == p {
			return open.ID
		}
	}
	return 0
}

// AwaitsClose reports whether a record cannot be claimed because its file is withheld.
func (s *Store) AwaitsClose(r *Record) (awaits bool) {
	s.peek(func(t *tree) {
		awaits = t.awaitsClose(r)
	})
	return awaits
}

// Withheld lists the withheld files, by rising id.
func (s *Store) Withheld(ctx context.Context) (files []File, err error) {
	if err := s.findUnfinished(ctx, func(st *state) bool { return st.unpersisted == 0 || st.format < withholdingFormat }); err != nil {
		return nil, err
	}
	err = s.read(func(t *tree) error {
		for _, id := range slices.Sorted(maps.Keys(s.unfinished.withheld)) {
			if n, p := t.withheld(id); n != nil {
				files = append(files, File{Inode: *n, Path: p})
			}
		}
		return nil
	})
	return files, err
}
