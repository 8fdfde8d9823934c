package metasync

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"goosefs/metastore"
	"goosefs/roles/master/internal/forget"
	"goosefs/roles/master/internal/fserr"
	"goosefs/roles/master/internal/nspath"
	"goosefs/roles/master/internal/sources"
	"goosefs/roles/master/internal/writeback"
	"goosefs/ufs"
)

const (
	TreeLimit  = 24 * time.Hour // the longest listing of a tree
	treeBatch  = 4 * listPage   // entries of a tree that are kept before the namespace learns them
	treeAtOnce = 32             // directories that it learns of at once
)

// LoadTree makes sure that all below p in its mount is known, no older than max, by one listing for all who ask at the same time.
// That ends when all have left. loaded is false if p's directories are better listed one by one.
func (l *Syncer) LoadTree(ctx context.Context, p string, max MaxAge) (loaded bool, err error) {
	l.Uses.HoldUntil(ctx, path.Clean(p), forget.Tree)
	r, err := l.Stat(ctx, p, min(max, AnyAge))
	if err != nil || r.Mount.ID == 0 || r.Inode == nil || !r.Inode.Dir || NotInUFS(*r.Inode) || r.Unstored || len(r.Mount.Intents) > 0 {
		return false, err
	}
	src, err := l.sources.Get(r.Mount)
	if err != nil || !src.Flat() {
		return false, err
	}
	known, err := l.countKnown(r, max)
	if err != nil || known.stale == 0 {
		return err == nil, err
	}
	if !known.flatPays() {
		return false, nil
	}
	leading, err := l.leader.TermContext()
	if err != nil {
		return false, err
	}
	err = l.flights.doWhileWanted(ctx, "tree "+r.Path, max.since(time.Now()), l.leader.Go, func(wanted context.Context) error {
		ctx, cancel := context.WithCancel(leading)
		defer cancel()
		defer context.AfterFunc(wanted, cancel)()
		err := l.syncFlat(ctx, src, r)
		if err != nil && leading.Err() != nil {
			return l.leader.NotLeader()
		}
		return err
	})
	if errno := fserr.Errno(err); Outdated(err) || errors.Is(err, errTreeTooLarge) || errno == syscall.ENOENT || errno == syscall.ENOTDIR {
		return false, nil // one by one, each is compared with what it is by now
	}
	return err == nil, err
}

var errTreeTooLarge = errors.New("the tree is too large to be loaded at once")

// knownTree counts what is known below a directory, itself included.
type knownTree struct {
	inodes int
	stale  int // directories that would have to be listed
}

// flatPays: a flat listing costs a request for each thousand of all there is, the others one for each stale directory.
func (k knownTree) flatPays() bool { return k.stale*listPage >= k.inodes }

func (l *Syncer) countKnown(r metastore.Resolution, max MaxAge) (k knownTree, err error) {
	now := l.now()
	count := func(n *metastore.Inode) {
		k.inodes++
		below := r
		below.Inode = n
		if decideList(l.atStart.outdate(below), max, now) {
			k.stale++
		}
	}
	count(r.Inode)
	todo := []int64{r.Inode.ID}
	for len(todo) > 0 {
		dir := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		for after, full := "", true; full; {
			page, err := l.store.List(dir, after, listPage)
			if fserr.Errno(err) == syscall.ENOENT {
				break // it was removed meanwhile
			}
			if err != nil {
				return k, err
			}
			for i := range page {
				n := &page[i]
				if n.MountID != 0 {
					continue
				}
				count(n)
				if n.Dir && n.Children > 0 {
					todo = append(todo, n.ID)
				}
			}
			if full = len(page) == listPage; full {
				after = page[len(page)-1].Name
			}
		}
	}
	return k, nil
}

// treeListing brings a flat listing into the namespace. Directories come one within the other, so those that the listing is in
// and a bounded number of entries are all that is kept.
type treeListing struct {
	*Syncer
	root   metastore.Resolution
	source *sources.Source
	ufs    ufs.UFS
	header metastore.Header // of the beginning: what is seen is no older
	began  time.Time
	look   *writeback.Look

	asked comparisons
	gaps  atomic.Bool // directories were left out

	open   []*listedDirectory // that the listing is in, from the root on
	closed []*listedDirectory // whole, but not all told
	kept   int                // entries not told
}

// listedDirectory is what is not told yet of a directory.
type listedDirectory struct {
	path, rel string // in the namespace, and in the listing
	depth     int
	whole     bool
	listedPage
}

// syncFlat lists all that is below r at once.
func (l *Syncer) syncFlat(ctx context.Context, src *sources.Source, r metastore.Resolution) error {
	defer l.Uses.Hold(ctx, r.Path, forget.Tree)()
	look, err := l.leader.Look(ctx, r.Path)
	if err != nil {
		return err
	}
	defer look.End()
	if now, err := l.store.Resolve(r.Path); err != nil || now.Rel != r.Rel {
		return cmp.Or(err, movedMeanwhile(r.Path))
	}
	t := &treeListing{Syncer: l, root: r, source: src, header: l.headAfter(r.Inode), began: time.Now(), look: look}
	t.open = []*listedDirectory{{path: r.Path}}
	var refused error // by the namespace: no fault of the source
	err = src.CallFor(ctx, TreeLimit, func(ctx context.Context, u ufs.UFS) error {
		flat, able := u.(ufs.Flat)
		if !able {
			refused = fserr.Path("list", r.Path, syscall.ENOENT)
			return nil
		}
		t.ufs = u
		left := l.flatMost
		for info, err := range flat.ListAll(ctx, r.Rel) {
			if err != nil {
				return err
			}
			if left--; left == 0 {
				refused = errTreeTooLarge
				return nil
			}
			t.add(info)
			if t.kept >= treeBatch {
				if refused = t.tell(ctx); refused != nil {
					return nil
				}
			}
		}
		t.leave(0)
		refused = t.tell(ctx)
		return nil
	})
	if err = errors.Join(err, refused); err != nil {
		return err
	}
	if changes, _ := l.store.Backlog(r.Mount.ID); changes == 0 && !t.gaps.Load() && !look.Overtaken() {
		return nil
	}
	return l.WalkTree(ctx, r, MaxAge(l.now().Sub(time.UnixMilli(t.header.Time))+time.Millisecond)) // what was changed meanwhile
}

// add takes the next entry of the listing.
func (t *treeListing) add(info ufs.Info) {
	parent := ufs.Parent(info.Name)
	depth := len(t.open) - 1
	for depth > 0 && t.open[depth].rel != parent {
		depth--
	}
	t.leave(depth + 1)
	dir := t.open[depth]
	rel := info.Name
	info.Name = ufs.Base(rel)
	if info.Omitted != nil {
		dir.omit(info)
		return
	}
	dir.infos = append(dir.infos, info)
	t.kept++
	if info.Dir {
		t.open = append(t.open, &listedDirectory{path: nspath.Child(dir.path, info.Name), rel: rel, depth: depth + 1})
	}
}

// leave closes the directories from a depth on.
func (t *treeListing) leave(depth int) {
	for _, d := range t.open[depth:] {
		d.whole = true
		t.closed = append(t.closed, d)
		t.kept++ // an empty one costs a command, too
	}
	t.open = t.open[:depth]
}

// tell brings what is kept into the namespace: of each directory after it is an entry of its parent.
func (t *treeListing) tell(ctx context.Context) error {
	batch := append(t.closed, t.open...)
	t.closed, t.kept = nil, 0
	slices.SortStableFunc(batch, func(a, b *listedDirectory) int { return cmp.Compare(a.depth, b.depth) })
	for len(batch) > 0 {
		level := slices.IndexFunc(batch, func(d *listedDirectory) bool { return d.depth != batch[0].depth })
		if level < 0 {
			level = len(batch)
		}
		group, ctx := errgroup.WithContext(ctx)
		group.SetLimit(treeAtOnce)
		for _, d := range batch[:level] {
			group.Go(func() error { return t.tellOf(ctx, d) })
		}
		if err := group.Wait(); err != nil {
			return err
		}
		batch = batch[level:]
	}
	return nil
}

// tellOf brings what is kept of one directory into the namespace.
func (t *treeListing) tellOf(ctx context.Context, d *listedDirectory) error {
	infos := d.infos
	d.infos = nil
	if len(infos) == 0 && !d.whole {
		return nil
	}
	r, err := t.store.Resolve(d.path)
	if err != nil || r.Inode == nil || !r.Inode.Dir || r.Mount.ID != t.root.Mount.ID || NotInUFS(*r.Inode) || r.Rel != path.Join(t.root.Rel, d.rel) && d.rel != "" {
		t.gaps.Store(true)
		return err // something else has the name here, or it is not all there yet
	}
	page := metastore.LoadEntries{Header: t.header}
	d.seen.begin(r.Inode)
	for _, info := range infos {
		if d.seen.before {
			if err := t.keepUnchanged(ctx, t.look, t.ufs, r, info, &t.asked); err != nil {
				return err
			}
		}
		d.seen.add(info)
	}
	entries, err := t.take(ctx, t.ufs, r, &d.listedPage, infos, t.began)
	if err != nil {
		return t.source.Failure(err)
	}
	for ; len(entries) >= listPage; entries = entries[listPage:] {
		page.Entries = entries[:listPage:listPage]
		if err := t.LoadEntries(ctx, t.look, r, page); err != nil {
			return t.unlessReplaced(err)
		}
	}
	page.Entries = entries
	if !d.whole {
		if len(page.Entries) > 0 {
			err = t.LoadEntries(ctx, t.look, r, page)
		}
		return t.unlessReplaced(err)
	}
	err = t.finish(ctx, t.look, r, page, &d.seen)
	if err == nil {
		err = t.recordOmitted(ctx, r, &d.omitted)
	}
	return t.unlessReplaced(err)
}

// unlessReplaced drops the error of a directory that became another one meanwhile: its next listing finds out what it is.
func (t *treeListing) unlessReplaced(err error) error {
	if Outdated(err) {
		t.gaps.Store(true)
		return nil
	}
	return err
}

// movedMeanwhile is the error of a listing whose directory got another name in the under file system.
func movedMeanwhile(p string) error {
	return &metastore.Error{Text: p + " has another name in the under file system by now", Err: fserr.Path("list", p, syscall.ESTALE)}
}

// WalkTree makes sure that all below r is known, no older than max, directory by directory.
func (l *Syncer) WalkTree(ctx context.Context, r metastore.Resolution, max MaxAge) error {
	r, err := l.List(ctx, r, max)
	if err != nil || r.Inode == nil || !r.Inode.Dir {
		return err
	}
	for after := ""; ; {
		children, err := l.store.List(r.Inode.ID, after, listPage)
		if err != nil || len(children) == 0 {
			return err
		}
		for _, c := range children {
			if !c.Dir || c.Persistence == metastore.NotPersisted {
				continue
			}
			below, err := l.store.Resolve(nspath.Child(r.Path, c.Name))
			if err == nil {
				err = l.WalkTree(ctx, below, max)
			}
			if err != nil {
				return err
			}
		}
		after = children[len(children)-1].Name
	}
}

// SyncTree makes sure that what is below r is known: one level, or all.
func (l *Syncer) SyncTree(ctx context.Context, r metastore.Resolution, all bool) error {
	if !all {
		_, err := l.List(ctx, r, AnyAge)
		return err
	}
	if loaded, err := l.LoadTree(ctx, r.Path, AnyAge); loaded || err != nil {
		return err
	}
	return l.WalkTree(ctx, r, AnyAge)
}
