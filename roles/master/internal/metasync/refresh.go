package metasync

import (
	"context"
	"path"
	"time"

	"goosefs/internal/link"
	"goosefs/metastore"
	"goosefs/roles/master/internal/refresh"
	"goosefs/ufs"
)

// needOf is [decideStat] with what the background refresh knows, to which it counts as a use.
func (l *Syncer) needOf(r metastore.Resolution, max MaxAge) syncNeed {
	max = max.in(r.Mount)
	r, now := l.atStart.outdate(r), l.now()
	l.Uses.Note(path.Dir(r.Path))
	if t := l.refreshing(max); t != nil {
		r = t.UseName(r, time.Duration(max), now)
	}
	return decideStat(r, max, now)
}

// mustList is the same for [decideList].
func (l *Syncer) mustList(r metastore.Resolution, max MaxAge) bool {
	max = max.in(r.Mount)
	r, now := l.atStart.outdate(r), l.now()
	l.Uses.Note(r.Path)
	if t := l.refreshing(max); t != nil {
		r = t.UseListing(r, time.Duration(max), now)
	}
	return decideList(r, max, now)
}

// Refreshed reports whether an age is served by the background refresh. Only the leader knows then what is fresh, and it has to learn what is in use.
func (f MaxAge) Refreshed() bool { return f >= MaxAge(refresh.LeastAge) }

func (l *Syncer) refreshing(max MaxAge) *refresh.Refresher {
	if !max.Refreshed() {
		return nil
	}
	return l.leader.Refresher()
}

// Fresh reports whether a lookup of r can be answered without its source.
func (l *Syncer) Fresh(r metastore.Resolution, max MaxAge) bool { return l.needOf(r, max) == upToDate }

// Use counts a path as in use, as a lookup with that age does.
func (l *Syncer) Use(p string, max MaxAge) {
	if !max.Refreshed() {
		return
	}
	if r, err := l.store.Resolve(p); err == nil && r.Inode != nil {
		l.needOf(r, max)
	}
}

// Loader returns what the background refresh needs.
func (l *Syncer) Loader() refresh.Loader { return refreshLoader{l} }

// refreshLoader is a [refresh.Loader].
type refreshLoader struct{ sync *Syncer }

func (r refreshLoader) Read(ctx context.Context, m metastore.Mount, read func(context.Context, ufs.UFS) error) error {
	src, err := r.sync.sources.Get(m)
	if err != nil {
		return err
	}
	return src.CallFor(link.WithPriority(ctx, link.Prefetch), TreeLimit, read)
}

func (r refreshLoader) Flat(m metastore.Mount) bool {
	src, err := r.sync.sources.Get(m)
	return err == nil && src.Flat()
}

func (r refreshLoader) Describe(ctx context.Context, u ufs.UFS, dir metastore.Resolution, infos []ufs.Info, began time.Time) error {
	return r.sync.describe(ctx, u, dir, infos, began, false)
}

func (refreshLoader) Same(m metastore.Mount, n *metastore.Inode, info ufs.Info) bool {
	_, archived := n.Xattr[metastore.ArchivedXattr]
	switch {
	case n.SyncTime == metastore.Unverified, !EntryOf(info).Same(n), !m.ReadOnly && n.FollowedLink != info.FollowedLink:
		return false
	case !info.Described.IsZero() && needsDescription(n, info, false):
		return false
	case n.Dir:
		mode, _ := followedMode(m, n, info)
		return mode == n.Mode
	}
	return m.ReadOnly || archived == info.Archived
}

func (r refreshLoader) LoadPath(ctx context.Context, p string, since time.Time) error {
	return r.sync.share(ctx, "stat "+p, since, func(ctx context.Context) error { return r.sync.SyncPath(ctx, p) })
}

func (r refreshLoader) LoadDirectory(ctx context.Context, p string, since time.Time) error {
	return r.sync.share(ctx, "list "+p, since, func(ctx context.Context) error { return r.sync.syncDirectory(ctx, p) })
}

// BeginListing is called before a directory is listed for a client, and abandoned if that stops reading. Mounts try a listing when a program
// opens several names, and give up if it is long. That must not have the refresh list a large directory in every round.
func (l *Syncer) BeginListing(p string, max MaxAge) (abandoned func()) {
	t := l.refreshing(max)
	if t == nil {
		return func() {}
	}
	if r, _ := l.store.Resolve(p); r.Inode != nil && t.Listed(r.Inode.ID) {
		return func() {}
	}
	return func() {
		if r, _ := l.store.Resolve(p); r.Inode != nil && t.Unlist(r.Inode.ID) {
			l.leader.Push([]string{r.Path})
		}
	}
}
