package metasync

import (
	"context"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/diff"
	"goosefs/ufs"
	"goosefs/ufs/frozen"
)

// Check calls differs with each path, at r and below, that the namespace knows otherwise than its source has it. It changes nothing.
// What was never listed is not missed.
func (l *Syncer) Check(ctx context.Context, r metastore.Resolution, differs func(path string) error) error {
	switch {
	case frozen.IsSnapshot(r.Mount.UFS): // it is meant to differ
		return nil
	case !r.Inode.Dir:
		return l.checkFile(ctx, r, differs)
	}
	wrong := map[string]bool{} // directories, below which nothing is compared
	err := l.runPass(ctx, scope{path: r.Path}, func(p *pass) error {
		return p.check(ctx, func(pair diff.Pair, at string) error {
			if pair.Stored != nil && pair.Stored.Dir {
				wrong[at] = true
			}
			return differs(at)
		})
	})
	if err != nil && err != errNoDirectory && !Outdated(err) && (metastore.ErrnoOf(err) != syscall.ENOENT || !AwaitsKeys(l.store, r)) {
		return err
	}
	for n, err := range diff.Children(l.store, r.Inode.ID, "") {
		if err != nil || ctx.Err() != nil {
			return ctx.Err() // it was removed just now, or nobody waits any more
		}
		if at := metastore.ChildPath(r.Path, n.Name); n.Dir && !wrong[at] {
			below, err := l.store.Resolve(at)
			if err == nil && below.Inode != nil && below.Inode.Dir {
				err = l.Check(ctx, below, differs)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// check reports the differences in one directory that concern its names and bytes.
func (p *pass) check(ctx context.Context, differs func(pair diff.Pair, at string) error) error {
	var dir *listedDir
	return p.read(ctx, nil, func(ctx context.Context, page ufs.ListPage) error {
		if dir == nil {
			dir = p.enter(p.root, "")
		}
		rules := p.rules()
		for pair, err := range dir.pairs.Pairs(page) {
			if err != nil {
				return err
			}
			verdict, at := rules.Judge(pair), metastore.ChildPath(p.path, pair.Name())
			if verdict == diff.Same || verdict == diff.Added && !p.root.Inode.ChildrenLoaded {
				continue
			}
			r, err := p.store.Resolve(at)
			switch {
			case err != nil || r.Pending || AwaitsKeys(p.store, r):
			case verdict != diff.Changed || r.Inode == nil || !sameBytes(ctx, p.ufs, r, *pair.Listed):
				err = differs(pair, at)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func (l *Syncer) checkFile(ctx context.Context, r metastore.Resolution, differs func(string) error) error {
	if NotInUFS(*r.Inode) || r.Mount.ID == 0 || r.Pending {
		return nil
	}
	src, err := l.sources.Get(r.Mount)
	if err != nil {
		return err
	}
	same := false
	err = src.Call(ctx, func(ctx context.Context, u ufs.UFS) error {
		info, err := u.Stat(ctx, r.Rel)
		same = err == nil && sameBytes(ctx, u, r, info)
		return err
	})
	if same || err != nil && metastore.ErrnoOf(err) != syscall.ENOENT {
		return err
	}
	return differs(r.Path)
}

// sameBytes reports whether an entry is the known file or directory. An object of a bucket may only have got another token when its
// directory was moved.
func sameBytes(ctx context.Context, u ufs.UFS, r metastore.Resolution, now ufs.Info) bool {
	_, bucket := u.(ufs.Flat)
	comparer, able := u.(ufs.Comparer)
	old := ufs.Info{Size: r.Inode.Length, Version: ufs.Version(r.Inode.Version)}
	return diff.EntryOf(now).Same(r.Inode) || bucket && able && sameButVersion(r.Inode, now) && comparer.Unchanged(ctx, r.Rel, old, now)
}
