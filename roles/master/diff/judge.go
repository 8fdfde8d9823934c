package diff

import (
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
)

// Verdict is what a listing says about a name.
type Verdict int

// The verdicts.
const (
	Same    Verdict = iota // the namespace is right, or the source has no say
	Added                  // only the source has it
	Changed                // the source has it otherwise
	Gone                   // the source no longer has it
)

// Rules judge the pairs of one listing.
type Rules struct {
	Mount metastore.Mount
	Began int64 // when the listing did, in milliseconds
	Now   time.Time
}

// Judge decides a pair. It does not see whether a change of the name is pending: the metastore leaves such names alone.
func (r Rules) Judge(p Pair) Verdict {
	n, info := p.Stored, p.Listed
	switch {
	case n == nil && info.Omitted != nil:
		return Same
	case n == nil:
		return Added
	case n.MountID != 0 || n.Persistence == metastore.NotPersisted || n.Persistence == metastore.ToBePersisted:
		return Same
	case info == nil, info.Omitted != nil && ufs.Errno(info.Omitted) == syscall.ENOENT && n.Symlink == "":
		if n.Persistence == metastore.Persisted && r.earlier(n.CreateTime) && (n.Dir || r.earlier(n.SyncTime)) {
			return Gone
		}
		return Same
	case info.Omitted != nil || r.matches(n, *info):
		return Same
	}
	return Changed
}

// earlier reports whether a time of the namespace is from before the listing. Only what was known then can be gone.
func (r Rules) earlier(ms int64) bool { return ms < r.Began || ms > r.Began && InFuture(ms, r.Now) }

// InFuture reports whether a time of the namespace is from a clock that was ahead. Such a time counts as long ago.
func InFuture(ms int64, now time.Time) bool { return ms > now.Add(time.Second).UnixMilli() }

// matches reports whether loading an entry would leave its inode as it is.
func (r Rules) matches(n *metastore.Inode, info ufs.Info) bool {
	_, archived := n.Xattr[metastore.ArchivedXattr]
	switch {
	case n.SyncTime == metastore.Unverified, !EntryOf(info).Same(n), !r.Mount.ReadOnly && n.FollowedLink != info.FollowedLink:
		return false
	case !info.Described.IsZero() && NeedsDescription(n, info, false):
		return false
	case n.Dir:
		mode, _ := FollowedMode(r.Mount, n, info)
		return mode == n.Mode
	}
	return r.Mount.ReadOnly || archived == info.Archived
}
