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
)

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
		for n, err := range diff.Children(l.store, dir, "") {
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
	var tree diff.Tree[treeDir]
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
	for n, err := range diff.Children(l.store, r.Inode.ID, "") {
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
