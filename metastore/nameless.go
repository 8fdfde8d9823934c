package metastore

import "slices"

// Nameless returns those of some ids that no path leads to, and that no snapshot needs. It reads only the inodes of directories, so a
// worker's report of millions of files displaces no cached ones.
func (s *Store) Nameless(ids []int64) (nameless []int64) {
	for page := range slices.Chunk(ids, listPage) {
		_ = s.read(func(t *tree) error { // a closed store knows of none
			dirs := map[int64]bool{}
			for _, id := range page {
				if !t.inNamedDir(id, dirs) && !t.hasPath(id) && !t.isShared(id) {
					nameless = append(nameless, id)
				}
			}
			return nil
		})
	}
	return nameless
}

// inNamedDir reports whether an id is that of an entry whose directory has a path. dirs has earlier answers.
func (t *tree) inNamedDir(id int64, dirs map[int64]bool) bool {
	where := t.get(idKey(id))
	if where == nil {
		return false
	}
	dir, _ := splitEntryKey(string(rune(entries)) + string(where))
	if _, known := dirs[dir]; !known {
		dirs[dir] = t.hasPath(dir)
	}
	return dirs[dir]
}

func (t *tree) hasPath(id int64) (has bool) {
	if n := t.inode(id); n != nil {
		_, has = t.pathOf(n)
	}
	return has
}
