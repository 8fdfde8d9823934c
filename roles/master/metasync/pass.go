package metasync

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/diff"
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
	if !diff.InFuture(dir.SyncTime, l.now()) {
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
