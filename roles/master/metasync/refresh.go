package metasync

import (
	"context"
	"errors"
	"path"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/diff"
	"goosefs/ufs"
	"goosefs/ufs/link"
)

// needOf is [decideStat] with what the background refresh knows, to which it counts as a use.
func (l *Syncer) needOf(r metastore.Resolution, max MaxAge) syncNeed {
	max = max.in(r.Mount)
	r, now := l.atStart.outdate(withListing(r)), l.now()
	l.Uses.Note(path.Dir(r.Path))
	if t := l.refreshing(max); t != nil {
		r = t.UseName(r, time.Duration(max), now)
	}
	return decideStat(r, max, now)
}

// withListing returns a file with the time of its directory's listing, if that is later. A listing does not write what is unchanged.
func withListing(r metastore.Resolution) metastore.Resolution {
	if n := r.Inode; n != nil && !n.Dir && n.SyncTime != metastore.Unverified && n.SyncTime < r.ListedAt {
		r.Inode = new(*n)
		r.Inode.SyncTime = r.ListedAt
	}
	return r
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
func (f MaxAge) Refreshed() bool { return f >= MaxAge(LeastAge) }

func (l *Syncer) refreshing(max MaxAge) *Refresher {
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
func (l *Syncer) Loader() RefreshLoader { return refreshLoader{l} }

// refreshLoader is a [RefreshLoader].
type refreshLoader struct{ sync *Syncer }

func (r refreshLoader) Flat(m metastore.Mount) bool {
	src, err := r.sync.sources.Get(m)
	return err == nil && src.Flat()
}

func (r refreshLoader) ComparePath(ctx context.Context, p string) error {
	return r.sync.shareOnce(ctx, "stat "+p, time.Now(), func(ctx context.Context) error {
		return r.sync.syncPath(link.WithPriority(ctx, link.Prefetch), p, true)
	})
}

var errEnough = errors.New("the refresh wants no more of the listing")

func (r refreshLoader) Compare(ctx context.Context, c Comparison) error {
	ctx = link.WithPriority(ctx, link.Prefetch)
	err := r.sync.runPass(ctx, scope{path: c.Path, flat: c.Flat}, func(p *pass) error {
		p.background = true
		return p.compare(ctx, c)
	})
	switch errno := metastore.ErrnoOf(err); {
	case err == errEnough || err == errNoDirectory || Outdated(err) || errors.Is(err, diff.ErrOrder):
	case errno != syscall.ENOENT && errno != syscall.ENOTDIR:
		return err
	case !c.Flat: // a load finds out what has become of it
		return r.load(ctx, c)
	}
	return nil
}

func (p *pass) compare(ctx context.Context, c Comparison) error {
	apply := func(ctx context.Context, d *listedDir, page ufs.ListPage) error {
		err := p.apply(ctx, d, page)
		if err == nil && page.Last {
			c.Compared(d.at.Inode.ID)
		}
		return err
	}
	var tree diff.Tree[treeDir]
	var dir *listedDir
	return p.read(ctx, nil, func(ctx context.Context, page ufs.ListPage) (err error) {
		if p.flat {
			err = p.applyTree(ctx, tree.Add(page), func(ctx context.Context, d *listedDir, part treePart) error { return apply(ctx, d, part.Page) })
		} else {
			if dir == nil {
				dir = p.enter(p.root, "")
			}
			err = apply(ctx, dir, page)
		}
		if err == nil && !c.Page(len(page.Entries), page.Last) {
			return errEnough
		}
		return err
	})
}

func (r refreshLoader) load(ctx context.Context, c Comparison) error {
	dir, err := r.sync.store.Resolve(c.Path)
	if err != nil || dir.Inode == nil {
		return err
	}
	if _, err = r.sync.awaitLoad(ctx, dir, reader{whole: true}, time.Now()); err == nil {
		c.Compared(dir.Inode.ID)
	}
	return err
}
