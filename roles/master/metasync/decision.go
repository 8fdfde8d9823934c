package metasync

import (
	"math"
	"path"
	"strings"
	"time"

	"goosefs/metastore"
	"goosefs/ufs/frozen"
)

// MaxAge is how old what is known of the under file system may be. Negative: any age; asKnown: it is not even asked
// for what is not known.
type MaxAge time.Duration

const (
	AnyAge     MaxAge = -1
	CachedOnly MaxAge = math.MinInt64

	// presentIfReachable is the least age above 0. Unlike 0, it does with what is known while the source is down.
	presentIfReachable = MaxAge(time.Millisecond)
)

// stale says whether something compared with its source at ms is too old at now. ms can be later than now: two listings in one
// millisecond get different times, a clock is set back, or the last leader's was ahead. That makes nothing fresh for longer.
func (f MaxAge) stale(ms int64, now time.Time) bool {
	age := now.UnixMilli() - ms
	return f >= 0 && max(age, -age) >= time.Duration(f).Milliseconds()
}

// in is the age that holds in a mount: a snapshot is never compared with a source.
func (f MaxAge) in(m metastore.Mount) MaxAge {
	if frozen.IsSnapshot(m.UFS) {
		return min(f, AnyAge)
	}
	return f
}

// since is the moment that an answer must not be older than.
func (f MaxAge) since(now time.Time) time.Time {
	if f < 0 {
		return time.Time{}
	}
	return now.Add(-time.Duration(f))
}

// syncNeed decides what must be asked of the under file system before r can be believed. It only decides.
type syncNeed int

const (
	upToDate    syncNeed = iota // nothing
	syncMissing                 // what lies below the deepest known directory
	syncInode                   // the inode itself
)

// decideStat: a directory is compared with its source only when the present state is asked for, because it has no time
// of comparison of its own; else its parent's listing tells whether it is there.
func decideStat(r metastore.Resolution, max MaxAge, now time.Time) syncNeed {
	switch {
	case r.Mount.ID == 0 || max == CachedOnly || r.Pending:
		return upToDate
	case r.Inode == nil && !r.Deepest.Dir:
		return upToDate // below a file there is nothing
	case r.Inode == nil && max != 0 && NotInUFS(r.Deepest):
		return upToDate // below it there is nothing either
	case r.Inode == nil && r.Deepest.Xattr[omittedXattr] != nil && path.Dir(r.Path) == r.DeepestPath:
		return syncMissing
	case r.Inode == nil && r.Deepest.ChildrenLoaded && !max.stale(r.Deepest.SyncTime, now):
		return upToDate
	case r.Inode == nil:
		return syncMissing
	case r.Inode.MountID != 0 || r.Inode.Persistence != metastore.Persisted:
		return upToDate
	case r.Inode.SyncTime == metastore.Unverified, r.Inode.Dir && max >= 0 && max <= presentIfReachable, !r.Inode.Dir && max.stale(r.Inode.SyncTime, now):
		return syncInode
	}
	return upToDate
}

// decideList says whether the directory r must be listed in the under file system first.
func decideList(r metastore.Resolution, max MaxAge, now time.Time) bool {
	if r.Mount.ID == 0 || r.Inode == nil || !r.Inode.Dir || max == CachedOnly || r.Unstored {
		return false
	}
	if NotInUFS(*r.Inode) {
		return false
	}
	return !r.Inode.ChildrenLoaded || max.stale(r.Inode.SyncTime, now)
}

// NotInUFS says whether no under file system has the inode.
func NotInUFS(n metastore.Inode) bool {
	return n.Persistence != metastore.Persisted && n.MountID == 0
}

// target is the path that must be looked up: r itself, or the first component of it that is missing.
func (l syncNeed) target(r metastore.Resolution) string {
	if l != syncMissing {
		return r.Path
	}
	rest := strings.TrimPrefix(strings.TrimPrefix(r.Path, r.DeepestPath), "/")
	first, _, _ := strings.Cut(rest, "/")
	return path.Join(r.DeepestPath, first)
}
