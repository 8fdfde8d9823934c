package refresh

import (
	"context"
	"errors"
	"path"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"goosefs/metastore"
	"goosefs/roles/master/internal/sleep"
	"goosefs/ufs"
)

const (
	loadsAtOnce = 8
	mostPause   = 100 * time.Millisecond // after each page of a flat listing
)

// comparison is a task under way.
type comparison struct {
	Options
	table *Table
	mount metastore.Mount
	began time.Time
	age   time.Duration // the least of its directories

	reached map[int64]bool // directories that have been compared to their end
	changed []*listing     // those of them that differ, and are in use
}

var errTooLarge = errors.New("the tree is too large for a flat listing")

func (c *comparison) run(ctx context.Context, t task) error {
	c.reached, c.age = map[int64]bool{}, t.dirs[0].age
	for _, d := range t.dirs {
		c.age = min(c.age, d.age)
	}
	var err error
	if t.limit > 0 {
		err = c.compareTree(ctx, t)
	}
	for _, d := range t.dirs {
		if err == nil && !c.reached[d.id] { // a flat listing lacks what is gone, or is being moved
			err = c.compareDirectory(ctx, d)
		}
	}
	if err == errTooLarge { // the rest stays due, and is planned anew
		err = nil
	}
	return errors.Join(err, c.loadChanges(ctx))
}

// compareTree compares all known directories of a tree by one flat listing.
func (c *comparison) compareTree(ctx context.Context, t task) error {
	top, err := c.Namespace.Resolve(t.path)
	if err != nil || !c.stored(top) {
		return err
	}
	// Spread over time, the listing takes no processor from the readers that it is for.
	rest := min(mostPause, c.age/16/time.Duration(pages(t.expected)))
	if slices.ContainsFunc(t.dirs, func(d directory) bool { return d.urgent }) {
		rest = 0
	}
	var entries int64
	err = c.Loader.Read(ctx, c.mount, func(ctx context.Context, u ufs.UFS) error {
		flat, able := u.(ufs.Flat)
		if !able {
			return nil
		}
		open := treeListing{comparison: c, source: u, dirs: []*listing{c.open(top, "")}}
		for info, err := range flat.ListAll(ctx, top.Rel) {
			if err == nil {
				err = open.add(ctx, info)
			}
			if entries++; err != nil || entries > t.limit {
				return err
			}
			if entries%page == 0 && rest > 0 && !sleep.For(ctx, rest) {
				return ctx.Err()
			}
		}
		return open.leave(ctx, 0)
	})
	switch {
	case absent(err):
		return nil
	case entries > t.limit:
		c.table.noteSize(t.path, t.limit)
		return errTooLarge
	case err == nil:
		c.table.noteSize(t.path, entries)
	}
	return err
}

// treeListing has the directories that a flat listing is in, from the top on.
type treeListing struct {
	*comparison
	source ufs.UFS
	dirs   []*listing
}

func (t *treeListing) add(ctx context.Context, info ufs.Info) error {
	rel, depth := info.Name, len(t.dirs)
	for depth > 1 && t.dirs[depth-1].rel != ufs.Parent(rel) {
		depth--
	}
	if err := t.leave(ctx, depth); err != nil {
		return err
	}
	parent := t.dirs[depth-1]
	info.Name = ufs.Base(rel)
	if info.Dir && info.Omitted == nil {
		t.dirs = append(t.dirs, t.openBelow(parent, info.Name, rel))
	}
	return parent.add(ctx, t.source, info)
}

// leave finishes the directories from a depth on.
func (t *treeListing) leave(ctx context.Context, depth int) error {
	for _, l := range t.dirs[depth:] {
		if err := t.finish(ctx, t.source, l); err != nil {
			return err
		}
	}
	t.dirs = t.dirs[:depth]
	return nil
}

// openBelow begins a directory of a flat listing. Its entries are ignored unless the namespace has it in that place of the source.
func (c *comparison) openBelow(parent *listing, name, rel string) *listing {
	if parent.known() {
		dir, err := c.Namespace.Resolve(path.Join(parent.dir.Path, name))
		if err == nil && c.stored(dir) && dir.Rel == path.Join(parent.dir.Rel, name) {
			return c.open(dir, rel)
		}
	}
	return &listing{rel: rel}
}

// stored reports whether r is a directory that the source of this comparison has.
func (c *comparison) stored(r metastore.Resolution) bool {
	n := r.Inode
	return n != nil && n.Dir && r.Mount.ID == c.mount.ID && !r.Unstored && (n.Persistence == metastore.Persisted || n.MountID != 0)
}

func (c *comparison) finish(ctx context.Context, u ufs.UFS, l *listing) error {
	if !l.known() {
		return nil
	}
	if err := l.finish(ctx, u); err != nil {
		return err
	}
	id := l.dir.Inode.ID
	c.reached[id] = true
	switch {
	case !l.differs():
		c.table.confirm(id, c.began, c.age)
	case c.table.used(id):
		c.changed = append(c.changed, l)
	}
	return nil
}

// compareDirectory compares what is in use of one directory.
func (c *comparison) compareDirectory(ctx context.Context, d directory) error {
	dir, err := c.Namespace.Resolve(d.path)
	switch {
	case err != nil || dir.Inode == nil || dir.Inode.ID != d.id: // the next plan finds out what has become of it
		return err
	case !c.stored(dir):
		c.table.confirm(d.id, c.began, c.age)
		return nil
	case !d.listed():
		return c.compareNames(ctx, dir, d.names)
	}
	l, entries, tooLarge := c.open(dir, ""), int64(0), false
	err = c.Loader.Read(ctx, c.mount, func(ctx context.Context, u ufs.UFS) error {
		for info, err := range u.List(ctx, dir.Rel) {
			if entries++; !d.whole && entries > int64(len(d.names))*page {
				tooLarge = true
				return nil
			}
			if err == nil {
				err = l.add(ctx, u, info)
			}
			if err != nil {
				return err
			}
		}
		return c.finish(ctx, u, l)
	})
	if tooLarge {
		c.table.noteEntries(d.id, 2*entries, false) // so that the next try takes twice the names
		return c.compareNames(ctx, dir, d.names)
	}
	if err == nil {
		c.table.noteEntries(d.id, entries, true)
	}
	if absent(err) {
		l.all = true
		c.changed = append(c.changed, l)
		return nil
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
		if exempt(r) || r.Inode != nil && r.Inode.SyncTime >= c.began.Add(-2*tick).UnixMilli() && !InFuture(r.Inode.SyncTime, time.Now()) {
			continue
		}
		same, err := c.lookUp(ctx, dir, r)
		if err == nil && !same {
			err = c.Loader.LoadPath(ctx, r.Path, c.began)
		}
		if err != nil {
			return err
		}
	}
	c.table.confirmNames(dir.Inode.ID, names, c.began)
	return nil
}

// lookUp reports whether the source has a name of a directory as the namespace has.
func (c *comparison) lookUp(ctx context.Context, dir, r metastore.Resolution) (same bool, err error) {
	err = c.Loader.Read(ctx, c.mount, func(ctx context.Context, u ufs.UFS) error {
		info, err := u.Stat(ctx, r.Rel)
		if err != nil || r.Inode == nil {
			return err
		}
		info.Name = r.Inode.Name
		found := []ufs.Info{info}
		err = c.Loader.Describe(ctx, u, dir, found, c.began)
		same = found[0].Omitted == nil && c.Loader.Same(c.mount, r.Inode, found[0])
		return err
	})
	if absent(err) {
		return r.Inode == nil, nil
	}
	return same, err
}

// loadChanges has the namespace learn what differs.
func (c *comparison) loadChanges(ctx context.Context) error {
	var group errgroup.Group
	group.SetLimit(loadsAtOnce)
	for _, l := range c.changed {
		group.Go(func() error {
			err := c.load(ctx, l)
			if err == nil {
				c.table.confirm(l.dir.Inode.ID, c.began, c.age)
			}
			return err
		})
	}
	return group.Wait()
}

func (c *comparison) load(ctx context.Context, l *listing) error {
	if l.all {
		return c.Loader.LoadDirectory(ctx, l.dir.Path, c.began)
	}
	for _, name := range l.different {
		if err := c.Loader.LoadPath(ctx, path.Join(l.dir.Path, name), c.began); err != nil {
			return err
		}
	}
	return nil
}

func absent(err error) bool {
	errno := ufs.Errno(err)
	return errno == syscall.ENOENT || errno == syscall.ENOTDIR
}
