package metasync

import (
	"context"
	"math"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"goosefs/metastore"
	"goosefs/roles/master/sources"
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
	for n, err := range knownChildren(l.store, c.dir.Inode.ID, cursor.Highest()) {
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

// pagesAhead is how far a load runs ahead of a reader who has come back for more.
const pagesAhead = 2

// reader is what a caller needs of a directory.
type reader struct {
	max       MaxAge
	whole     bool   // all of it
	after     string // or else some names after this one
	continued bool   // it has read earlier pages, and takes a load of any age
	namesOnly bool
	walks     bool // it is a client's program, which may go on to other directories
}

// coverage is how much of a directory is known well enough.
type coverage struct {
	progress // done: all that the reader lacks
	dir      metastore.Resolution
	load     *load // may be nil
}

// List makes sure that the children of the directory r are known, no older than max. It returns what r is afterwards.
func (l *Syncer) List(ctx context.Context, r metastore.Resolution, max MaxAge) (metastore.Resolution, error) {
	c, err := l.reach(ctx, r, reader{max: max, whole: true})
	return c.dir, err
}

// reach waits until as much of a directory is known as a reader needs.
func (l *Syncer) reach(ctx context.Context, r metastore.Resolution, rd reader) (c coverage, err error) {
	if r.Inode != nil && r.Inode.Dir {
		l.Uses.HoldUntil(ctx, r.Path, UseEntries)
		if now, err := l.store.Resolve(r.Path); err == nil && now.Inode != nil && now.Inode.ID == r.Inode.ID { // entries may have been forgotten
			r = now
		}
	}
	known, fresh := coverage{progress: progress{done: true}, dir: r}, !l.mustList(r, rd.max)
	if !fresh && rd.namesOnly {
		known.names, fresh = l.cachedNames(r, rd.max)
		fresh = fresh || known.names != nil && rd.continued
	}
	if fresh {
		if rd.walks {
			l.listedAlready(r, rd.max)
		}
		return known, nil
	}
	enough := func(r metastore.Resolution) bool { return rd.max > 0 && l.ListingFresh(r, AnyAge) }
	namesEnough := known.names != nil && rd.max != 0
	err = l.sources.Await(ctx, r.Mount, namesEnough || enough(r), func(ctx context.Context) (err error) {
		c, err = l.awaitSource(ctx, r, rd)
		return err
	})
	switch {
	case namesEnough && sources.OutOfReach(err):
		return known, nil
	case rd.max > 0 && sources.OutOfReach(err):
		known.dir, err = l.lastKnown(r.Path, err, enough)
		return known, err
	case err != nil:
		return known, err
	}
	if c.dir, err = l.store.Resolve(r.Path); err == nil && c.done {
		l.mustList(c.dir, rd.max) // it is in use from now on
	}
	return c, err
}

func (l *Syncer) awaitSource(ctx context.Context, r metastore.Resolution, rd reader) (coverage, error) {
	since := rd.max.since(time.Now())
	if rd.continued {
		since = time.Time{}
	}
	if rd.walks {
		l.listAhead(ctx, r, rd.max)
	}
	if known, fresh := l.listedSince(r, rd); fresh {
		return known, nil
	}
	if rd.after != "" && !rd.continued && r.Inode.Children < listPage { // most directories have one page, and are better known whole
		first := rd
		first.after = ""
		if c, err := l.awaitLoad(ctx, r, first, since); err != nil || c.done {
			return c, err
		}
	}
	c, err := l.awaitLoad(ctx, r, rd, since)
	if err == nil && c.names != nil && !(rd.namesOnly && c.names.has(rd.after)) { // it has too many names, or has begun anew
		rd.namesOnly = false
		return l.awaitLoad(ctx, r, rd, since)
	}
	return c, err
}

// listedSince reports whether another listing has brought what a reader needs, since r was resolved.
func (l *Syncer) listedSince(r metastore.Resolution, rd reader) (known coverage, fresh bool) {
	now, err := l.store.Resolve(r.Path)
	if err != nil || rd.max == 0 || now.Inode == nil {
		return known, false
	}
	known.done, fresh = true, now.Inode.SyncTime != r.Inode.SyncTime && !l.mustList(now, rd.max)
	if !fresh && rd.namesOnly && now.Inode.Dir {
		known.names, fresh = l.cachedNames(now, rd.max)
	}
	return known, fresh
}

// awaitLoad joins a load, or starts one. That lists nothing if another one has ended just before.
func (l *Syncer) awaitLoad(ctx context.Context, r metastore.Resolution, rd reader, since time.Time) (coverage, error) {
	wish := request{scope: scope{path: r.Path, after: rd.after}, attributes: allAttributes, linger: linger, suits: rd.suits(since, l.store.LastRecord())}
	if rd.namesOnly {
		wish.attributes = fewDescriptions
	}
	wish.run = func(ctx context.Context, ld *load) error {
		if _, fresh := l.listedSince(r, rd); fresh {
			return errAnswered
		}
		return l.loadDirectory(ctx, ld)
	}
	for {
		ld, err := l.join(wish)
		if err != nil {
			return coverage{}, err
		}
		p, err := ld.await(ctx, func(p progress) bool { return !rd.whole && p.upTo > rd.after })
		if rd.whole && ctx.Err() != nil {
			ld.expectRetry()
		}
		if ld.leave(); err != errAnswered {
			return coverage{progress: p, load: ld}, err
		}
		if known, fresh := l.listedSince(r, rd); fresh { // or that was an answer to another reader
			return known, nil
		}
	}
}

// suits returns the test of whether a load serves the reader. record is the last one of the write-back log.
func (rd reader) suits(since time.Time, record uint64) func(*load) bool {
	return func(ld *load) bool {
		switch {
		case !ld.since(since), ld.done && !rd.continued:
			return false
		case ld.names != nil && !(rd.namesOnly && ld.names.has(rd.after) && (rd.continued || ld.names.fresh(rd.max, record))):
			return false
		}
		near := ld.done || ld.upTo >= rd.after || ld.upTo != "" && strings.HasPrefix(rd.after, ld.upTo+"/")
		return ld.after == rd.after || ld.fromStart || ld.after < rd.after && near
	}
}

// readAhead is called when a reader has got all that a load had.
func (c coverage) readAhead() {
	if c.load != nil {
		c.load.want(c.pages + pagesAhead)
	}
}

// KeyReader reads a directory in the order of a bucket's keys, and asks the source only for the part that is read.
type KeyReader struct {
	sync   *Syncer
	reader reader
	known  coverage
}

// OpenKeys begins to read the directory p at a key. continued says that an earlier call has read the keys before it.
// It returns no reader if p is no directory.
func (l *Syncer) OpenKeys(ctx context.Context, p, from string, max MaxAge, continued bool) (*KeyReader, error) {
	r, err := l.statForListing(ctx, p, max)
	if err != nil || r.Inode == nil || !r.Inode.Dir {
		return nil, err
	}
	if !continued {
		l.disordered.Delete(r.Inode.ID)
	} else if r.Inode.ChildrenLoaded && r.Inode.Children < listPage/2 { // the earlier call has compared all of it
		max = min(max, AnyAge)
	}
	k := &KeyReader{sync: l, reader: reader{max: max, after: keyBefore(from), continued: continued, walks: !continued}}
	if k.known, err = l.reach(ctx, r, k.reader); err != nil || k.Dir().Inode == nil || !k.Dir().Inode.Dir {
		return nil, err
	}
	return k, l.checkOrder(k.Dir(), continued)
}

// keyBefore returns a valid key such that hardly any lies between it and from.
func keyBefore(from string) string {
	last, size := utf8.DecodeLastRuneInString(from)
	before := from[:len(from)-size]
	switch {
	case !utf8.ValidString(before):
		return keyBefore(before)
	case last == utf8.RuneError || last <= ' ' || !utf8.ValidRune(last-1):
		return before
	}
	return before + string(last-1) + string(utf8.MaxRune)
}

// Dir returns the directory.
func (k *KeyReader) Dir() metastore.Resolution { return k.known.dir }

// Omitted describes the entries that are not shown, as far as the directory has been listed.
func (k *KeyReader) Omitted() string {
	if k.known.load != nil {
		return k.known.omitted
	}
	return string(k.Dir().Inode.Xattr[omittedXattr])
}

// Children is [metastore.Store.ListByKey]. It may return fewer than limit, but none only at the end.
func (k *KeyReader) Children(ctx context.Context, from string, limit int) ([]*metastore.Inode, error) {
	for dir := k.Dir(); ; {
		page, err := k.sync.store.ListByKey(dir.Inode.ID, from, limit)
		if err != nil || k.known.done {
			return page, err
		}
		if page = slices.DeleteFunc(page, func(n *metastore.Inode) bool { return n.Key() > k.known.upTo }); len(page) > 0 {
			return page, nil
		}
		k.reader.after, k.reader.continued, k.reader.walks = max(k.known.upTo, keyBefore(from)), true, false
		next, err := k.sync.reach(ctx, dir, k.reader)
		if err == nil {
			err = k.sync.checkOrder(dir, true)
		}
		if err != nil {
			return nil, err
		}
		next.dir = dir
		k.known = next
		k.known.readAhead()
	}
}

// Complete reports whether a name that directory r lacks is absent, and stays so until a change is pushed. That needs a listing that the
// background refresh keeps up to date, or that never expires. It counts as a use of the listing.
func (l *Syncer) Complete(r metastore.Resolution, max MaxAge) bool {
	return hasAllNames(r, max.in(r.Mount)) && !l.mustList(r, max)
}

// hasAllNames is the part of [Syncer.Complete] that does not depend on the time.
func hasAllNames(r metastore.Resolution, max MaxAge) bool {
	switch {
	case r.Inode == nil || !r.Inode.Dir:
		return false
	case r.Mount.ID == 0:
		return true
	case max == CachedOnly || max >= 0 && !max.Refreshed():
		return false
	case r.Inode.Xattr[omittedXattr] != nil: // the source says why such a name is not shown
		return false
	}
	return r.Inode.ChildrenLoaded || NotInUFS(*r.Inode)
}
