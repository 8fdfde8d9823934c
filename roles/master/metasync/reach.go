package metasync

import (
	"context"
	"strings"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/sources"
)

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
