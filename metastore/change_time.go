package metastore

import "time"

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
