package metasync

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"path"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/sources"
	"goosefs/roles/master/writeback"
	"goosefs/ufs"
)

// pageLimit is how long a listing may go without a page.
const pageLimit = 10 * time.Minute

// scope is what a pass lists.
type scope struct {
	path  string
	flat  bool   // all below the directory
	after string // only the keys after this one, which is relative to the directory
}

// pass is one listing of a source, whose pages are compared with the namespace as they arrive.
//
// A page may be older than the namespace when it is applied. So a pass leaves alone what has become known since it began: the changes of
// clients (through its look), single names that were looked up, and directories that a later pass has listed.
type pass struct {
	*Syncer
	scope
	root   metastore.Resolution
	look   *writeback.Look
	source *sources.Source
	header metastore.Header // of the beginning: what is seen is no older
	began  time.Time
	record uint64 // the last one of the write-back log at the beginning

	// background is for the refresh. Such a pass writes only differences, and adds no names to a directory that is not loaded.
	background bool

	ufs    ufs.UFS // while it reads
	sorted bool    // the source is a listing.Pager

	asked    comparisons
	lookedUp sync.Map    // paths
	gaps     atomic.Bool // directories of a tree were left out
}

// errNoDirectory says that there is nothing to list: the path is no directory that a source has.
var errNoDirectory = errors.New("no source has such a directory")

// runPass calls run with a pass, for which no name is forgotten meanwhile. It fails with errNoDirectory.
func (l *Syncer) runPass(ctx context.Context, s scope, run func(*pass) error) error {
	held := UseEntries
	if s.flat {
		held = UseTree
	}
	defer l.Uses.Hold(ctx, s.path, held)()
	look, err := l.leader.Look(ctx, s.path)
	if err != nil {
		return err
	}
	defer look.End()
	r, err := l.store.Resolve(s.path)
	if err != nil {
		return err
	}
	if !inSource(r) {
		return errNoDirectory
	}
	if r.Inode.MountID != 0 && s.after == "" {
		_ = l.FollowTop(ctx, r.Mount) // the listing says what is wrong with the folder
	}
	p := &pass{Syncer: l, scope: s, root: r, look: look, header: l.headAfter(r.Inode), began: time.Now(), record: l.store.LastRecord()}
	if p.source, err = l.sources.Get(r.Mount); err != nil {
		return err
	}
	l.passes.Store(p, nil)
	defer l.passes.Delete(p)
	return run(p)
}

// inSource reports whether r is a directory that a source has.
func inSource(r metastore.Resolution) bool {
	return r.Mount.ID != 0 && r.Inode != nil && r.Inode.Dir && !NotInUFS(*r.Inode) && !r.Unstored
}

// headAfter is the header of a listing of dir that begins now. Its time is later than that of the listing before.
func (l *Syncer) headAfter(dir *metastore.Inode) metastore.Header {
	h := l.leader.Header()
	if !inFuture(dir.SyncTime, l.now()) {
		h.Time = max(h.Time, dir.SyncTime+1)
	}
	return h
}

// overtake is called before a path is looked up, and succeeded once the namespace has the answer. The passes that are older leave it alone.
func (l *Syncer) overtake(at string) (succeeded func()) {
	var older []*pass
	for key := range l.passes.Range {
		if p := key.(*pass); p.flat && metastore.PathBelow(at, p.path) || path.Dir(at) == p.path {
			older = append(older, p)
		}
	}
	return func() {
		for _, p := range older {
			p.lookedUp.Store(at, nil)
		}
	}
}

// sourceError is an error of the source that has occurred while a page was applied. Others are no fault of the source.
type sourceError struct{ error }

// read lists the source, and calls take for each page. A directory that is absent there has one empty page if mayBeAbsent says so.
func (p *pass) read(ctx context.Context, mayBeAbsent func() bool, take func(context.Context, ufs.ListPage) error) error {
	ctx, cancel := context.WithCancelCause(ufs.WithPageBudget(ctx, p.memory.ahead))
	defer cancel(nil)
	stalled := p.source.Failure(fmt.Errorf("the listing of %s has made no progress for %s", p.path, pageLimit))
	watchdog := time.AfterFunc(pageLimit, func() { cancel(stalled) })
	defer watchdog.Stop()
	var refused error
	err := p.source.CallFor(ctx, 0, func(ctx context.Context, u ufs.UFS) error {
		p.ufs = u
		_, p.sorted = u.(ufs.Pager)
		for page, err := range p.pages(ctx) {
			if metastore.ErrnoOf(err) == syscall.ENOENT && mayBeAbsent != nil && mayBeAbsent() {
				page, err = ufs.ListPage{Last: true}, nil
			}
			if err != nil {
				return err
			}
			watchdog.Stop()
			if refused = take(ctx, page); refused != nil {
				break
			}
			watchdog.Reset(pageLimit)
		}
		if failed, ok := errors.AsType[sourceError](refused); ok {
			refused = nil
			return failed.error
		}
		return nil
	})
	if err != nil && context.Cause(ctx) == stalled {
		return stalled
	}
	if err != nil {
		return err
	}
	return refused
}

func (p *pass) pages(ctx context.Context) iter.Seq2[ufs.ListPage, error] {
	pager, paged := p.ufs.(ufs.Pager)
	trees, flat := p.ufs.(ufs.Flat)
	switch {
	case paged:
		return pager.ListPages(ctx, p.root.Rel, p.after, p.flat)
	case p.after != "" || p.flat && !flat:
		return func(yield func(ufs.ListPage, error) bool) {
			yield(ufs.ListPage{}, metastore.PathError("list", p.path, syscall.ENOTSUP))
		}
	case p.flat:
		return inPages(trees.ListAll(ctx, p.root.Rel))
	}
	return inPages(p.ufs.List(ctx, p.root.Rel))
}

// inPages cuts a listing into pages.
func inPages(entries iter.Seq2[ufs.Info, error]) iter.Seq2[ufs.ListPage, error] {
	return func(yield func(ufs.ListPage, error) bool) {
		var page []ufs.Info
		for info, err := range entries {
			if err != nil {
				yield(ufs.ListPage{}, err)
				return
			}
			if page = append(page, info); len(page) == listPage {
				if !yield(ufs.ListPage{Entries: page}, nil) {
					return
				}
				page = nil
			}
		}
		yield(ufs.ListPage{Entries: page, Last: true}, nil)
	}
}

// allAttributes is for a load whose readers need inodes, whatever they cost.
const allAttributes = math.MaxInt

// loadDirectory lists a directory in its source and brings it into the namespace.
func (l *Syncer) loadDirectory(ctx context.Context, ld *load) error {
	s := ld.scope
	absent := false // its listing has said so. If its lookup still finds it, it is empty: some stores keep the prefix of deleted versions
	for range Tries {
		var dir metastore.Resolution
		err := l.runPass(ctx, s, func(p *pass) error {
			dir = p.root
			return p.loadPages(ctx, ld, func() bool { return absent || AwaitsKeys(l.store, dir) })
		})
		switch errno := metastore.ErrnoOf(err); {
		case err == nil || err == errNoDirectory:
			return nil
		case errors.Is(err, errOrder): // the source sorts the next listing
			l.disordered.Store(dir.Inode.ID, nil)
		case Outdated(err):
		case errno == syscall.ENOTSUP && s.after != "":
			s.after = ""
			ld.update(func(p *progress) { p.fromStart = true })
		case (errno == syscall.ENOENT || errno == syscall.ENOTDIR) && dir.Inode != nil && dir.Inode.MountID == 0:
			// It is gone, or no directory any more: that is for its parent's source to say.
			if err := l.SyncPath(ctx, s.path); err != nil {
				return err
			}
			absent = true
		default:
			return rootError(s.path, err)
		}
		ld.update(func(p *progress) { p.upTo, p.except = "", nil })
	}
	return ChangesTooOften("list", s.path)
}

// loadPages applies the pages of one directory, as the readers of a load want them.
func (p *pass) loadPages(ctx context.Context, ld *load, mayBeAbsent func() bool) error {
	var (
		dir   *listedDir
		names *nameList
	)
	return p.read(ctx, mayBeAbsent, func(ctx context.Context, page ufs.ListPage) (err error) {
		first, files := dir == nil, 0
		if first {
			dir = p.enter(p.root, p.after)
		}
		if names == nil {
			if files, err = p.countDescriptions(ctx, p.ufs, p.description(dir), page.Entries); err != nil {
				return sourceError{err}
			}
		}
		if first {
			names = p.namesInstead(ld, files)
		}
		var upTo string
		var except []string
		if names != nil {
			files = 0
			upTo, err = names.add(page.Entries)
		} else {
			err = p.apply(ctx, dir, page)
			upTo, except = dir.pairs.Compared()
		}
		if err != nil {
			return err
		}
		if names != nil || !page.Last {
			p.makeRoom(ld)
			names = ld.state().names
		}
		if names != nil && page.Last && names.whole() {
			if err := p.keepNames(ctx, p.root, names); err != nil {
				return err
			}
		}
		note := func(to *progress) {
			to.pages += 1 + files/describedAtOnce
			to.upTo, to.except, to.omitted, to.fromStart = upTo, except, dir.omitted.String(), to.fromStart || !p.sorted
		}
		if page.Last {
			ld.update(func(to *progress) { to.omitted = dir.omitted.String() })
			return nil
		}
		return ld.advance(ctx, note)
	})
}

// rootError: that a mount's own root is not there is a failure of the mount, not an answer about a path.
func rootError(p string, err error) error {
	if errno := metastore.ErrnoOf(err); errno == syscall.ENOENT || errno == syscall.ENOTDIR {
		return &metastore.Error{Text: fmt.Sprintf("the under file system of %s does not exist: %v", p, err), Err: metastore.PathError("list", p, syscall.EIO)}
	}
	return err
}

// AwaitsKeys reports whether a directory has no marker in its bucket, and so may be absent there until a pending change has arrived.
func AwaitsKeys(store *metastore.Store, r metastore.Resolution) bool {
	return r.Inode != nil && r.Inode.MadeForKeys() && store.LastTouching(r.Mount.ID, r.Rel) != 0
}

// LoadTree makes sure that all below p in its mount is known, no older than max, by one listing for all who ask at the same time.
// That ends when all have left. loaded is false if p's directories are better listed one by one.
func (l *Syncer) LoadTree(ctx context.Context, p string, max MaxAge) (loaded bool, err error) {
	l.Uses.HoldUntil(ctx, path.Clean(p), UseTree)
	r, err := l.Stat(ctx, p, min(max, AnyAge))
	if err != nil || !inSource(r) {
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
	since := max.since(time.Now())
	ld, err := l.join(request{scope: scope{path: r.Path, flat: true}, run: l.loadTree, suits: func(ld *load) bool { return ld.after == "" && ld.since(since) }})
	if err != nil {
		return false, err
	}
	defer ld.leave()
	_, err = ld.await(ctx, func(progress) bool { return false })
	if errno := metastore.ErrnoOf(err); Outdated(err) || err == errTreeTooLarge || err == errNoDirectory || errno == syscall.ENOTSUP || errno == syscall.ENOENT || errno == syscall.ENOTDIR {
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
	for todo := []int64{r.Inode.ID}; len(todo) > 0; {
		dir := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		for n, err := range knownChildren(l.store, dir, "") {
			switch {
			case metastore.ErrnoOf(err) == syscall.ENOENT: // it was removed meanwhile
			case err != nil:
				return k, err
			case n.MountID == 0:
				if count(n); n.Dir && n.Children > 0 {
					todo = append(todo, n.ID)
				}
			}
		}
	}
	return k, nil
}

// loadTree lists all that is below a directory at once.
func (l *Syncer) loadTree(ctx context.Context, ld *load) error {
	return l.runPass(ctx, ld.scope, func(p *pass) error {
		err := p.loadTreePages(ctx, ld, func(ctx context.Context, d *listedDir, part treePart) error { return p.apply(ctx, d, part.Page) })
		if err != nil {
			return err
		}
		if changes, _ := l.store.Backlog(p.root.Mount.ID); changes == 0 && !p.gaps.Load() && !p.look.Overtaken() {
			return nil
		}
		return l.WalkTree(ctx, p.root, MaxAge(l.now().Sub(time.UnixMilli(p.header.Time))+time.Millisecond)) // what was changed meanwhile
	})
}

// loadTreePages applies the pages of a flat listing, as the readers of a load want them.
func (p *pass) loadTreePages(ctx context.Context, ld *load, apply func(context.Context, *listedDir, treePart) error) error {
	var tree flatTree[treeDir]
	var entries int64
	return p.read(ctx, nil, func(ctx context.Context, page ufs.ListPage) error {
		if entries += int64(len(page.Entries)); p.flatMost > 0 && entries >= p.flatMost {
			return errTreeTooLarge
		}
		err := p.applyTree(ctx, tree.Add(page), apply)
		p.makeRoom(ld)
		if err != nil || page.Last {
			return err
		}
		highest := ""
		for _, info := range page.Entries {
			highest = max(highest, info.Name)
		}
		var open []openFolder
		for _, f := range tree.Open() {
			open = append(open, openFolder{f.Rel, f.Own, f.Below})
		}
		return ld.advance(ctx, func(to *progress) {
			to.pages, to.lastPage, to.upTo, to.open = to.pages+1, to.upTo, max(to.upTo, highest), open
		})
	})
}

// WalkTree makes sure that all below r is known, no older than max, directory by directory.
func (l *Syncer) WalkTree(ctx context.Context, r metastore.Resolution, max MaxAge) error {
	r, err := l.List(ctx, r, max)
	if err != nil || r.Inode == nil || !r.Inode.Dir {
		return err
	}
	for n, err := range knownChildren(l.store, r.Inode.ID, "") {
		if err != nil {
			return err
		}
		if !n.Dir || n.Persistence == metastore.NotPersisted {
			continue
		}
		below, err := l.store.Resolve(metastore.ChildPath(r.Path, n.Name))
		if err == nil {
			err = l.WalkTree(ctx, below, max)
		}
		if err != nil {
			return err
		}
	}
	return nil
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
