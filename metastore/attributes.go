package metastore

import (
	"bytes"
	"cmp"
	"maps"
	"strings"
	"syscall"
	"time"
)

// NamespaceOnly is the [Inode.Described] of a link, or of attributes, that the UFS has not taken. They are not read from it again.
const NamespaceOnly = -1

// innerReadType is the read type of a directory, as [InnerWriteType] is its write type.
const innerReadType = "innerReadType"

// EntryAttributes are what a UFS that [KeepsMetadata] has of an [Entry] besides its bytes. A nil field says nothing.
type EntryAttributes struct {
	Mode     *uint32
	ModTime  *int64
	ModNanos int64
	Xattr    map[string][]byte // all that users have set
	Link     string            // the target, if it is a symbolic link
}

// isUserXattr reports whether an extended attribute means nothing to goosefs. Only those go to a UFS, and come from it.
func isUserXattr(name string) bool {
	return name != InnerWriteType && name != innerReadType && !strings.HasPrefix(name, "goosefs.") &&
		name != "" && len(name) <= maxXattrName && strings.IndexByte(name, 0) < 0
}

// UserXattr returns the extended attributes that users have set; nil if there are none.
func (n *Inode) UserXattr() (own map[string][]byte) {
	for name, value := range n.Xattr {
		if !isUserXattr(name) {
			continue
		}
		if own == nil {
			own = map[string][]byte{}
		}
		own[name] = value
	}
	return own
}

// setUserXattr replaces the extended attributes of users, and reports whether that has changed any.
func (n *Inode) setUserXattr(own map[string][]byte) (changed bool) {
	all := map[string][]byte{}
	for name, value := range n.Xattr {
		if !isUserXattr(name) {
			all[name] = value
		}
	}
	maps.Copy(all, (&Inode{Xattr: own}).UserXattr())
	if maps.EqualFunc(all, n.Xattr, bytes.Equal) {
		return false
	}
	if n.Xattr = all; len(all) == 0 {
		n.Xattr = nil
	}
	return true
}

// StoredMode is the mode of an inode for a UFS that [KeepsMetadata]. Such a UFS has no owners, so a file has no set-id bits there.
func (n *Inode) StoredMode() uint32 { return n.UFSMode() | n.Mode&n.storedBits()&^0o777 }

func (n *Inode) storedBits() uint32 {
	if n.Dir {
		return 0o3777
	}
	return 0o777
}

func (e Entry) link() string {
	if e.Attributes == nil || e.Dir {
		return ""
	}
	return e.Attributes.Link
}

// describe gives an inode, which is not shared, the attributes of its entry. It reports whether programs will see a change.
func (e Entry) describe(n *Inode) (changed bool) {
	if e.Described == 0 {
		return false
	}
	n.Described = e.Described
	a := e.Attributes
	if a == nil {
		return false
	}
	if bits := n.storedBits(); a.Mode != nil && *a.Mode&bits != n.StoredMode() {
		old := *n
		n.Mode, changed = n.Mode&^bits|*a.Mode&bits, true
		n.keepACL(&old, true)
	}
	if a.ModTime != nil && (*a.ModTime != n.ModTime || a.ModNanos != n.ModNanos) {
		n.ModTime, n.ModNanos, changed = *a.ModTime, a.ModNanos, true
	}
	return n.setUserXattr(a.Xattr) || changed
}

// refresh updates a known file or directory that its entry has shown unchanged, but perhaps for its attributes.
func (l *loading) refresh(old *Inode, e Entry) {
	n := *old
	if !e.Dir {
		n.SyncTime = l.header.Time
		e.markArchived(&n)
		n.Origin = cmp.Or(n.Origin, l.originOf(&n, e))
	}
	if e.Attributes != nil && l.outdatesMarker(old, e) {
		e.Attributes = new(*e.Attributes)
		e.Attributes.ModTime = nil
	}
	if old.Described == NamespaceOnly || e.Described <= old.Described || !e.describe(&n) {
		l.update(&n)
		return
	}
	l.update(l.stamp(&n))
	l.mirror(&n, nil)
	l.changed++
}

// noteDescribed records up to when the UFS has the attributes of the inode that a record has settled.
func (t *editor) noteDescribed(r *Record, s Step) {
	old := t.inode(r.File)
	if r.Held != "" && r.Kind == Mkdir { // which has made the inode only now
		old = t.walk(t.pathNow(r, r.Name)).inode
	}
	switch {
	case old == nil || old.Described == s.Described:
	case r.Kind != Put && s.Described == 0:
	case r.Kind == Move && old.Described <= 0: // a copy has the attributes of its source, which are not known
	default:
		n := *old
		n.Described = s.Described
		t.update(&n)
	}
}

// awaitsAttributes reports whether a record that has not started will send the attributes that an inode has then.
func (l *logIndex) awaitsAttributes(id int64) bool {
	for _, seq := range l.byFile[id] {
		if r := l.records[seq]; r.File == id && r.mergeable() && (r.Kind == Put || r.Kind == Mkdir || r.Kind == Attributes) {
			return true
		}
	}
	return false
}

// ownersOf returns the owner and the group for the record that makes an inode in its UFS.
func (t *editor) ownersOf(n *Inode) (owner, group string) {
	if t.s.state.format < ownersFormat {
		return "", ""
	}
	return n.Owner, n.Group
}

// inheritGroup gives a new inode the group of a directory that has the set-group-ID bit, and a new directory the bit too. A mount has done
// that for a listed change.
func (t *editor) inheritGroup(n, dir *Inode) {
	if dir.Mode&syscall.S_ISGID == 0 || t.listed != nil || t.s.state.format < ownersFormat {
		return
	}
	if n.Group = dir.Group; n.Dir {
		n.Mode |= syscall.S_ISGID
	}
}

func (r *Record) setsOwner() bool { return r.Owner != "" || r.Group != "" }

// TakesDenials reports whether commands may have a [SetAttribute.Deny].
func (c *core) TakesDenials() bool { return c.Format() >= ownersFormat }

// Edit tells a later version of a stored file from another file that takes its name. A folder or HDFS has more of a file than the namespace
// knows: an owner, an access control list, other names. An edit must keep those, and a new file must not get them.
//
// A put has it, and so has the inode until there is a put. In a bucket those are tags, metadata and the ACL.
// An object has no other names, and a put can take those from another key. So the edits of objects merge like any put.
type Edit uint8

// The kinds. They are stored: do not reorder.
const (
	NoEdit         Edit = iota
	EditBytes           // the stored file keeps its mode, which may have changed there, or be shown with fewer rights
	EditMode            // it gets the mode of the namespace, too
	EditObject          // as EditBytes, in a bucket
	EditObjectMode      // as EditMode, in a bucket
)

// SetsMode reports whether a program has changed the mode, too.
func (e Edit) SetsMode() bool { return e == EditMode || e == EditObjectMode }

func (e Edit) ofFile() bool { return e == EditBytes || e == EditMode }

// editOf is the Edit of the version that follows that of an inode.
func (t *editor) editOf(old *Inode) Edit {
	switch {
	case t.s.state.format < editFormat:
		return NoEdit
	case t.isStored(old) && t.header.Store&CopiesToMove != 0:
		return max(EditObject, old.Edit) // a chmod does not show in a pending put
	case t.isStored(old):
		return EditBytes
	}
	return old.Edit
}

// then is the Edit of a put that stands for two.
func (e Edit) then(later Edit) Edit {
	if e == NoEdit || later == NoEdit {
		return NoEdit
	}
	if !e.ofFile() && later == EditMode {
		return EditObjectMode
	}
	return max(e, later)
}

// mustEdit reports whether a put has to arrive even if its file is renamed, replaced or removed next: the file may have other names.
func (r *Record) mustEdit() bool { return r.Edit.ofFile() && r.Park == NotParked }

// IsOldEdit stands in for the [Edit] that a put from before format 17 lacks. It reports whether a version may follow one that its UFS has.
func (c *core) IsOldEdit(n *Inode) bool {
	return n.FileNumber() != n.ID && (c.Format() < editFormat || n.Described > 0 || n.Origin != 0)
}

// Programs find changes by two times, so these move with each change and never without one:
//
//   - [Inode.StatusTime] is st_ctime. No program can set it. A command gives it its own millisecond. New bytes bring the time that their
//     mount has shown since they were written, so it does not move again when they are published.
//   - A directory's ModTime moves with its names: see [editor.touchDir], and [loading.noteName] for those that are found in a UFS.
//
// Mounts compute the same times for their own changes, without asking: see package client.

const nanosPerMilli = int64(time.Millisecond)

func (t *records) timing() bool { return t.db.state.format >= timesFormat }

// KeepsStatusTimes reports whether commands may have a StatusTime, or [LoadEntries.OtherNames].
func (c *core) KeepsStatusTimes() bool { return c.Format() >= timesFormat }

// stamp notes in an inode, which is not shared yet, that the command changes its name or attributes.
func (t *editor) stamp(n *Inode) *Inode {
	if t.s.state.format >= changeTimeFormat {
		n.ChangeTime = t.shownTime()
	}
	return t.stampStatus(n)
}

// stampStatus gives an inode the command's time as its status time. Within one millisecond that does not go back.
func (t *editor) stampStatus(n *Inode) *Inode {
	if now := t.shownTime(); t.timing() && n.StatusTime/nanosPerMilli != now {
		n.StatusTime = now * nanosPerMilli
	}
	return n
}

// stampBytes is for new bytes of a file. shown is their status time in a mount, or 0. The time moves even if the mount's clock is behind.
func (t *editor) stampBytes(n *Inode, shown int64) {
	if !t.timing() {
		return
	}
	old := n.StatusTime
	if t.stampStatus(n); shown != 0 || n.StatusTime == old {
		n.StatusTime = max(shown, old+1)
	}
}

// stampIfShown is for a command that no program has asked for. It moves the status time only if stat shows a difference.
func (t *editor) stampIfShown(old, n *Inode) *Inode {
	if n.Mode != old.Mode || n.Owner != old.Owner || n.Group != old.Group || n.ModTime != old.ModTime {
		t.stampStatus(n)
	}
	return n
}

// shownTime is the time that the command gives to inodes. A mount has shown that of a listed change already.
func (t *editor) shownTime() int64 {
	if t.listed != nil {
		return t.listed.Time
	}
	return t.header.Time
}

// lastChange is the latest millisecond at which an inode is known to have changed, or was first seen.
func (n *Inode) lastChange() int64 {
	return max(n.CreateTime, n.ChangeTime, n.StatusTime/nanosPerMilli)
}

// noteName is called for a name that the namespace lacks. It is new if all names were known. Otherwise it may just not have been read
// yet, and is new if the UFS got it after the directory was last seen or changed.
func (l *loading) noteName(e Entry) (isNew bool) {
	if !l.timing() || l.inSnapshot(l.path) {
		return false
	}
	isNew = l.dir.ChildrenLoaded || max(l.dir.lastChange(), l.dir.SyncTime) < e.ModTime && e.ModTime <= l.header.Time
	l.namesChanged = l.namesChanged || isNew
	return isNew
}

// touchFound notes in a directory, which is not shared yet, that its UFS has other names. All pages of a listing have the time at which
// that began, and each must move the directory's.
func (t *editor) touchFound(dir *Inode) {
	if t.timing() {
		dir.ModTime, dir.ModNanos = max(t.header.Time, dir.lastChange()+1), 0
		dir.StatusTime = dir.ModTime * nanosPerMilli
	}
}

// stampListed gives a file or directory that is seen for the first time the status time of its entry, so that is the same each time it is
// loaded. Most need none: it is their time of modification.
func (l *loading) stampListed(n *Inode, e Entry) {
	switch now := l.header.Time; {
	case !l.timing():
	case e.ModTime > now || e.ModTime == 0 && n.ModTime > now:
		n.StatusTime = now * nanosPerMilli
	case e.ModTime > n.ModTime || n.ModTime > now:
		n.StatusTime = e.ModTime * nanosPerMilli
	default:
		n.StatusTime = 0
	}
}

// outdatesMarker reports whether a directory's time of modification is newer than that in its bucket's marker. A change of names does
// not rewrite the marker, and a rename of the directory, or of one above it, only copies it.
func (t *editor) outdatesMarker(dir *Inode, marker Entry) bool {
	if !dir.Dir || dir.ModTime > dir.StatusTime/nanosPerMilli {
		return false
	}
	mayBeCopy := false
	for n := dir; n.ID != RootID && n.MountID == 0 && !mayBeCopy; n = t.inode(n.ParentID) {
		mayBeCopy = n.ChangeTime > dir.Described
	}
	return marker.ModTime < dir.ModTime || mayBeCopy && dir.CreateTime < dir.ModTime
}
