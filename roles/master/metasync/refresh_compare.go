package metasync

import (
	"context"
	"path"
	"slices"
	"sync"
	"time"

	"goosefs/internal/retry"
	"goosefs/metastore"
	"goosefs/roles/master/diff"
)

const mostRefreshPause = 100 * time.Millisecond // after each page of a flat listing

// comparison is a task under way.
type comparison struct {
	RefreshOptions
	table *RefreshTable
	mount metastore.Mount
	began time.Time
	age   time.Duration // the least of its directories

	reached sync.Map // of the ids of the directories that have been compared to their end
}

func (c *comparison) run(ctx context.Context, t task) error {
	c.age = t.age
	if t.limit > 0 {
		if tooLarge, err := c.compareTree(ctx, t); tooLarge || err != nil { // the rest stays due, and is planned anew
			return err
		}
	}
	for _, d := range t.dirs {
		if _, reached := c.reached.Load(d.id); reached { // a flat listing lacks what is gone, or is being moved
			continue
		}
		if err := c.compareDirectory(ctx, d); err != nil {
			return err
		}
	}
	return nil
}

func (c *comparison) compared(dir int64) {
	c.reached.Store(dir, nil)
	c.table.confirm(dir, c.began, c.age)
}

// compareTree compares all known directories of a tree by one flat listing.
func (c *comparison) compareTree(ctx context.Context, t task) (tooLarge bool, err error) {
	// Spread over time, the listing takes no processor from the readers that it is for.
	rest := min(mostRefreshPause, c.age/16/time.Duration(pages(t.expected)))
	if slices.ContainsFunc(t.dirs, func(d directory) bool { return d.urgent }) {
		rest = 0
	}
	var entries int64
	err = c.Loader.Compare(ctx, Comparison{Path: t.path, Flat: true, Compared: c.compared, Page: func(n int, last bool) bool {
		entries += int64(n)
		if tooLarge = !last && entries >= t.limit; last || tooLarge {
			c.table.noteSize(t.path, entries)
			return false
		}
		return rest == 0 || retry.For(ctx, rest)
	}})
	return tooLarge, err
}

// compareDirectory compares what is in use of one directory.
func (c *comparison) compareDirectory(ctx context.Context, d directory) error {
	dir, err := c.Namespace.Resolve(d.path)
	switch n := dir.Inode; {
	case err != nil || n == nil || n.ID != d.id: // the next plan finds out what has become of it
		return err
	case dir.Mount.ID != c.mount.ID || dir.Unstored || n.Persistence != metastore.Persisted && n.MountID == 0:
		c.table.confirm(d.id, c.began, c.age)
		return nil
	case !d.listed():
		return c.compareNames(ctx, dir, d.names)
	}
	entries, tooLarge := int64(0), false
	err = c.Loader.Compare(ctx, Comparison{Path: dir.Path, Compared: c.compared, Page: func(n int, last bool) bool {
		if entries += int64(n); last {
			c.table.noteEntries(d.id, entries, true)
		}
		tooLarge = !last && !d.whole && entries >= int64(len(d.names))*page
		return !tooLarge
	}})
	if tooLarge {
		c.table.noteEntries(d.id, 2*entries, false) // so that the next try takes twice the names
		return c.compareNames(ctx, dir, d.names)
	}
	return err
}

// compareNames looks up single names of a directory, unless a caller has just done so.
func (c *comparison) compareNames(ctx context.Context, dir metastore.Resolution, names []string) error {
	for _, name := range names {
		r, err := c.Namespace.Resolve(path.Join(dir.Path, name))
		if err != nil {
			return err
		}
		if exempt(r) || r.Inode != nil && r.Inode.SyncTime >= c.began.Add(-2*tick).UnixMilli() && !diff.InFuture(r.Inode.SyncTime, time.Now()) {
			continue
		}
		if err := c.Loader.ComparePath(ctx, r.Path); err != nil {
			return err
		}
	}
	c.table.confirmNames(dir.Inode.ID, names, c.began)
	return nil
}

// exempt reports whether the source has no say about a path: it is a mount point, or a change of it is on its way there.
func exempt(r metastore.Resolution) bool {
	return r.Pending || r.Inode != nil && (r.Inode.MountID != 0 || r.Inode.Persistence != metastore.Persisted)
}
