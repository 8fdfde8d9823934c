package metasync

import (
	"context"
	"math"
	"slices"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/diff"
	"goosefs/ufs"
)

const (
	pageEntries    = 2 * listPage // at most, in a page for a client
	instantEntries = 100_000      // a larger directory is read in pages, even if it is known
)

// ReadOptions say how a client lists a directory.
type ReadOptions struct {
	Max       MaxAge
	Cursor    *ufs.Cursor // where the page begins; it is moved to its end. nil: the client takes no pages
	NamesOnly bool
}

func (o ReadOptions) continued() bool { return o.Cursor != nil && o.Cursor.Highest() != "" }

// Page is the answer to a client's listing: all of it as of one instant, or some entries, or some names.
type Page struct {
	Whole   *metastore.Listing
	Dir     metastore.Resolution
	Entries []*metastore.Inode
	Names   []Name
	More    bool
}

// Read lists p for a client. One that takes pages gets the first as soon as the source has sent it.
func (l *Syncer) Read(ctx context.Context, p string, o ReadOptions) (Page, error) {
	rd := reader{max: o.Max, whole: o.Cursor == nil, continued: o.continued(), namesOnly: o.NamesOnly, walks: !o.continued()}
	for try := 0; try < Tries; {
		before, err := l.statForListing(ctx, p, o.Max)
		if err != nil {
			return Page{}, err
		}
		c := coverage{progress: progress{done: true}, dir: before}
		if before.Inode != nil && before.Inode.Dir {
			if o.Cursor != nil {
				rd.after = max(rd.after, o.Cursor.Highest())
			}
			if !o.continued() {
				l.disordered.Delete(before.Inode.ID)
			}
			if c, err = l.reach(ctx, before, rd); err != nil {
				return Page{}, err
			}
		}
		page, err := l.pageOf(c, o)
		switch {
		case err != nil:
			return page, err
		case page.Whole != nil && !l.listingValid(before, page.Whole.Resolution, o.Max):
			try++
		case page.More && len(page.Entries)+len(page.Names) == 0: // all up to there is gone, or not shown
			rd.after, rd.continued, rd.walks = c.upTo, true, false
		default:
			return page, nil
		}
	}
	return Page{}, ChangesTooOften("list", p)
}

// ReadKnown is Read for a path whose listing is fresh. It asks no source.
func (l *Syncer) ReadKnown(r metastore.Resolution, o ReadOptions) (Page, error) {
	return l.pageOf(coverage{progress: progress{done: true}, dir: r}, o)
}

func (l *Syncer) pageOf(c coverage, o ReadOptions) (page Page, err error) {
	page.Dir = c.dir
	n, continued := c.dir.Inode, o.continued()
	if isDir := n != nil && n.Dir; continued && !isDir {
		return page, c.dir.Absent("list")
	} else if !isDir || c.names == nil && c.done && !continued && (o.Cursor == nil || n.Children <= instantEntries) {
		whole, err := l.store.Listing(c.dir.Path)
		return Page{Whole: &whole, Dir: whole.Resolution}, err
	}
	if err := l.checkOrder(c.dir, continued); err != nil {
		return page, err
	}
	var full bool
	switch {
	case o.Cursor == nil:
		page.Names, _ = c.names.next(&ufs.Cursor{}, math.MaxInt)
	case c.names != nil:
		page.Names, full = c.names.next(o.Cursor, pageEntries)
	default:
		page.Entries, full, err = l.nextEntries(c, o.Cursor)
	}
	if page.More = full || !c.done; continued && !full {
		c.readAhead()
	}
	return page, err
}

// checkOrder fails a listing whose earlier pages may have skipped names.
func (l *Syncer) checkOrder(dir metastore.Resolution, continued bool) error {
	if _, broken := l.disordered.Load(dir.Inode.ID); broken && continued {
		return metastore.NewError("list", dir.Path, syscall.EIO, "The source lists %s in an unexpected order: list it again, and it will be sorted first", dir.Path)
	}
	return nil
}

// nextEntries moves a cursor past the next children that are covered. full says that there may be more of those.
func (l *Syncer) nextEntries(c coverage, cursor *ufs.Cursor) (entries []*metastore.Inode, full bool, err error) {
	take := func(n *metastore.Inode) {
		if n != nil && (c.done || !slices.Contains(c.except, n.Name)) && cursor.Admit(n.Name) {
			entries = append(entries, n)
		}
	}
	for _, name := range cursor.Late() {
		if r, err := l.store.Resolve(metastore.ChildPath(c.dir.Path, name)); err == nil && name != "." { // or no child can have that name
			take(r.Inode)
		}
	}
	for n, err := range diff.Children(l.store, c.dir.Inode.ID, cursor.Highest()) {
		if err != nil || !c.done && n.Name > c.upTo {
			return entries, false, err
		}
		if take(n); len(entries) >= pageEntries {
			return entries, true, nil
		}
	}
	return entries, false, nil
}

// statForListing resolves p. The listing of a directory finds out whether it is gone.
func (l *Syncer) statForListing(ctx context.Context, p string, max MaxAge) (metastore.Resolution, error) {
	r, err := l.Stat(ctx, p, min(max, AnyAge))
	if err == nil && (r.Inode == nil || !r.Inode.Dir) {
		return l.Stat(ctx, p, max)
	}
	return r, err
}

// Prepare makes sure that what p is, and all children of a directory, are known, no older than max.
func (l *Syncer) Prepare(ctx context.Context, p string, max MaxAge) (metastore.Resolution, error) {
	r, err := l.statForListing(ctx, p, max)
	if err != nil || r.Inode == nil || !r.Inode.Dir {
		return r, err
	}
	return l.List(ctx, r, max)
}

// ListingFresh says whether a listing of r can be answered without a look into the under file system. Only the listing itself
// need be fresh: it brings its entries along.
func (l *Syncer) ListingFresh(r metastore.Resolution, max MaxAge) bool {
	if r.Inode == nil {
		return l.needOf(r, max) == upToDate
	}
	return !l.mustList(r, max)
}

// listingValid says whether now, after a look at what was r before, r can be listed. Meanwhile it may have become another one,
// or one of which something was forgotten.
func (l *Syncer) listingValid(before, r metastore.Resolution, max MaxAge) bool {
	switch {
	case l.ListingFresh(r, max):
		return true
	case before.Inode == nil || r.Inode == nil:
		return before.Inode == nil && r.Inode == nil
	}
	return before.Inode.ID == r.Inode.ID && !l.mustList(r, min(max, AnyAge))
}
