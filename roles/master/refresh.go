package master

import (
	"context"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/refresh"
	"goosefs/ufs"
)

func (m *Master) newRefresher() *refresh.Refresher {
	return refresh.New(refresh.Options{
		Namespace: m.store, Loader: refreshLoader{m.metadata}, Log: m.log,
		Mounted: func() bool { return len(m.store.Sessions()) > 0 || m.invalidations.count() > 0 },
	})
}

// needOf is [decideStat] with what the background refresh knows, to which it counts as a use.
func (l *metadataSync) needOf(r metastore.Resolution, max maxAge) syncNeed {
	max = max.in(r.Mount)
	r, now := l.atStart.outdate(r), l.now()
	if t := l.refreshing(max); t != nil {
		r = t.refresher.UseName(r, time.Duration(max), now)
	}
	return decideStat(r, max, now)
}

// mustList is the same for [decideList].
func (l *metadataSync) mustList(r metastore.Resolution, max maxAge) bool {
	max = max.in(r.Mount)
	r, now := l.atStart.outdate(r), l.now()
	if t := l.refreshing(max); t != nil {
		r = t.refresher.UseListing(r, time.Duration(max), now)
	}
	return decideList(r, max, now)
}

// RefreshesInBackground reports whether the leader compares what is in use with its source by itself, at a sync interval.
func RefreshesInBackground(interval time.Duration) bool { return maxAge(interval).refreshed() }

// refreshed reports whether an age is served by the background refresh. Only the leader knows then what is fresh, and it has to learn what is in use.
func (f maxAge) refreshed() bool { return f >= maxAge(refresh.LeastAge) }

func (l *metadataSync) refreshing(max maxAge) *term {
	if !max.refreshed() {
		return nil
	}
	return l.currentTerm()
}

// useChanged counts the paths that a client has changed as in use: its mount keeps them like any answer.
func (l *metadataSync) useChanged(paths []string) {
	for _, p := range paths {
		max := l.maxAgeFor(p, nil)
		if !max.refreshed() {
			continue
		}
		if r, err := l.store.Resolve(p); err == nil && r.Inode != nil {
			l.needOf(r, max)
		}
	}
}

// refreshLoader is a [refresh.Loader].
type refreshLoader struct{ sync *metadataSync }

func (r refreshLoader) Read(ctx context.Context, m metastore.Mount, read func(context.Context, ufs.UFS) error) error {
	src, err := r.sync.sources.get(m)
	if err != nil {
		return err
	}
	return src.callFor(ctx, treeLimit, read)
}

func (r refreshLoader) Flat(m metastore.Mount) bool {
	src, err := r.sync.sources.get(m)
	return err == nil && src.isFlat()
}

func (r refreshLoader) Describe(ctx context.Context, u ufs.UFS, dir metastore.Resolution, infos []ufs.Info, began time.Time) error {
	return r.sync.describe(ctx, u, dir, infos, began, false)
}

func (refreshLoader) Same(m metastore.Mount, n *metastore.Inode, info ufs.Info) bool {
	_, archived := n.Xattr[metastore.ArchivedXattr]
	switch {
	case n.SyncTime == metastore.Unverified, !entryOf(info).Same(n):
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
	return r.sync.share(ctx, "stat "+p, since, func(ctx context.Context) error { return r.sync.syncPath(ctx, p) })
}

func (r refreshLoader) LoadDirectory(ctx context.Context, p string, since time.Time) error {
	return r.sync.share(ctx, "list "+p, since, func(ctx context.Context) error { return r.sync.syncDirectory(ctx, p) })
}
