package metastore

import (
	"context"
	"maps"
	"slices"
)

// mayBeUnstored reports whether an inode is a link, or has attributes, of which no UFS is known to have a copy.
func (n *Inode) mayBeUnstored() bool {
	if n.Symlink != "" && n.Version == "" || n.Described == NamespaceOnly {
		return true
	}
	return n.Described == 0 && len(n.Xattr) > 0 && n.UserXattr() != nil
}

// lackedByUFS returns the path of an inode if it lies in a UFS that lacks it or some of its attributes, and is not about to get them.
func (t *tree) lackedByUFS(id int64) (p string, lacked bool) {
	n := t.inode(id)
	if n == nil || !n.mayBeUnstored() || t.log().changing(id) {
		return "", false
	}
	p, named := t.pathOf(n)
	if !named || t.s.mu.mounts.nearest(p).ID == 0 {
		return "", false
	}
	if n.Symlink != "" {
		n = t.inode(n.ParentID)
	}
	return p, n.Persistence != NotPersisted || n.MountID != 0
}

// Unstored calls visit with the links and attributes that only the namespace has, although their place is in a UFS, until it returns false.
// Those with pending changes do not count, nor those that were written for the cache alone.
func (s *Store) Unstored(ctx context.Context, visit func(n *Inode, path string) bool) error {
	return s.eachUnstored(ctx, func(st *state) bool { return st.unpersisted == 0 && st.log.last == 0 }, visit)
}

// OldLinks is [Store.Unstored] for the links that [PersistLinks] takes. It costs nothing if all of the namespace is persisted.
func (s *Store) OldLinks(ctx context.Context, visit func(n *Inode, path string) bool) error {
	return s.eachUnstored(ctx, func(st *state) bool { return st.unpersisted == 0 }, func(n *Inode, path string) bool {
		return !n.IsOldLink() || visit(n, path)
	})
}

func (s *Store) eachUnstored(ctx context.Context, none func(*state) bool, visit func(*Inode, string) bool) error {
	if err := s.findUnfinished(ctx, none); err != nil {
		return err
	}
	s.mu.RLock()
	ids := slices.Sorted(maps.Keys(s.mu.unfinished.unstored))
	s.mu.RUnlock()
	for _, id := range ids {
		var n Inode
		var path string
		var lacked bool
		err := s.read(func(t *tree) error {
			if path, lacked = t.lackedByUFS(id); lacked {
				n = *t.inode(id)
			}
			return nil
		})
		if err != nil || lacked && !visit(&n, path) {
			return err
		}
	}
	return nil
}
