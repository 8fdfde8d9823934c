package metastore

import "slices"

// Twin is an object that a UFS has of a file with several names.
type Twin struct {
	Name string // within the mount
	Stored
	Described int64 // of its inode, if that still has a name
}

// StoredTwin finds what the UFS has now of another name of a file, although that name may have been renamed, changed or removed since. The
// Version is empty if there is none.
func (s *Store) StoredTwin(n *Inode) (twin Twin) {
	_ = s.read(func(t *tree) error { // a closed store has none
		names := slices.DeleteFunc(t.namesOf(n.Number), func(f found) bool { return f.inode.ID == n.ID })
		for _, f := range append(names, found{inode: &Inode{ID: n.Number}}) { // the first version, which a removal may name
			if twin = t.storedNow(f); twin.Version != "" {
				break
			}
		}
		return nil
	})
	return twin
}

// Successor returns the inode that has the name of a record now. ok says that it is a later version of a stored file.
func (s *Store) Successor(r *Record) (n Inode, ok bool) {
	_ = s.read(func(t *tree) error { // a closed store has none
		if now := t.walk(t.pathNow(r, r.Name)).inode; now != nil {
			n, ok = *now, now.Edit != NoEdit
		}
		return nil
	})
	return n, ok
}

// storedNow is what the UFS has of a version before it follows the records about it.
func (t *tree) storedNow(f found) Twin {
	n := f.inode
	for _, seq := range t.log().byFile[n.ID] {
		switch r := t.log().records[seq]; {
		case r.Source.File == n.ID || r.File == n.ID && r.Edit != NoEdit && r.From != "":
			return Twin{r.From, r.Source, n.Described}
		case r.Over.File == n.ID || r.File == n.ID && r.Edit != NoEdit:
			return Twin{r.Name, r.Over, n.Described}
		}
	}
	if n.Version == "" {
		return Twin{}
	}
	return Twin{t.recordAt(Put, f.path).Name, Stored{n.ID, n.Version}, n.Described}
}
