package refresh

import (
	"context"
	"hash/maphash"
	"path"
	"slices"

	"goosefs/metastore"
	"goosefs/ufs"
)

// listing compares the entries of one directory with the namespace, as they come. Of a directory that is not loaded, only the known ones count.
type listing struct {
	*comparison // nil: the namespace does not have the directory
	dir         metastore.Resolution
	rel         string // in a flat listing

	stored  storedPage
	waiting []ufs.Info         // known entries that are not compared yet
	inodes  []*metastore.Inode // theirs
	seed    maphash.Seed
	seen    []uint64 // hashes of the names that both have

	different []string
	all       bool // too many differ to load them one by one
}

func (c *comparison) open(dir metastore.Resolution, rel string) *listing {
	expected := min(dir.Inode.Children, page)
	return &listing{
		comparison: c, dir: dir, rel: rel, seed: maphash.MakeSeed(),
		waiting: make([]ufs.Info, 0, expected), inodes: make([]*metastore.Inode, 0, expected), seen: make([]uint64, 0, expected),
	}
}

func (l *listing) known() bool { return l.comparison != nil }

func (l *listing) differs() bool { return l.all || len(l.different) > 0 }

// exempt reports whether the source has no say about a path: it is a mount point, or a change of it is on its way there.
func exempt(r metastore.Resolution) bool {
	return r.Pending || r.Inode != nil && (r.Inode.MountID != 0 || r.Inode.Persistence != metastore.Persisted)
}

func (l *listing) add(ctx context.Context, u ufs.UFS, info ufs.Info) error {
	if !l.known() || l.all {
		return nil
	}
	loaded := l.dir.Inode.ChildrenLoaded
	if info.Omitted != nil { // a load sums those up
		l.all = loaded
		return nil
	}
	n, err := l.stored.find(l.Namespace, l.dir, info.Name)
	if err != nil {
		return err
	}
	if n != nil {
		l.seen = append(l.seen, maphash.String(l.seed, info.Name))
	}
	switch {
	case exempt(metastore.Resolution{Inode: n}):
	case n != nil:
		l.waiting, l.inodes = append(l.waiting, info), append(l.inodes, n)
	case loaded:
		return l.confirmDifference(info.Name)
	}
	if len(l.waiting) < page {
		return nil
	}
	return l.compareWaiting(ctx, u)
}

// confirmDifference notes a name that differs, unless it is exempt. A stored page does not show whether a change of it is pending.
func (l *listing) confirmDifference(name string) error {
	r, err := l.Namespace.Resolve(path.Join(l.dir.Path, name))
	if err == nil && !exempt(r) {
		l.note(name)
	}
	return err
}

func (l *listing) compareWaiting(ctx context.Context, u ufs.UFS) error {
	if err := l.Loader.Describe(ctx, u, l.dir, l.waiting, l.began); err != nil {
		return err
	}
	for i, info := range l.waiting {
		if l.all || info.Omitted == nil && l.Loader.Same(l.mount, l.inodes[i], info) {
			continue
		}
		if err := l.confirmDifference(info.Name); err != nil {
			return err
		}
	}
	l.waiting, l.inodes = l.waiting[:0], l.inodes[:0]
	return nil
}

// note records a name that differs. Names are loaded one by one while that takes no more requests than the directory would.
func (l *listing) note(name string) {
	most := pages(l.dir.Inode.Children)
	if !l.dir.Inode.ChildrenLoaded { // it may be far larger than is known
		most = max(most, fewNames)
	}
	if l.all = l.all || int64(len(l.different)) == most; !l.all {
		l.different = append(l.different, name)
	}
}

// finish compares the last entries, and notes the known ones that the listing lacks.
func (l *listing) finish(ctx context.Context, u ufs.UFS) error {
	defer func() { l.stored, l.waiting, l.inodes, l.seen = storedPage{}, nil, nil, nil }()
	if !l.all && len(l.waiting) > 0 {
		if err := l.compareWaiting(ctx, u); err != nil {
			return err
		}
	}
	if l.stored.whole() && len(l.seen) == len(l.stored.children) {
		return nil
	}
	slices.Sort(l.seen)
	for after, full := "", true; full && !l.all; {
		children, err := l.Namespace.List(l.dir.Inode.ID, after, page)
		if absent(err) { // it has been removed meanwhile
			return nil
		}
		if err != nil {
			return err
		}
		for i := range children {
			n := &children[i]
			if _, listed := slices.BinarySearch(l.seen, maphash.String(l.seed, n.Name)); !listed && !exempt(metastore.Resolution{Inode: n}) {
				l.note(n.Name)
			}
			after = n.Name
		}
		full = len(children) == page
	}
	return nil
}
