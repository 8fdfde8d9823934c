package metastore

// StoredChildren returns up to limit children of a directory that come after a name. Unlike [Store.List], it also knows a directory
// that is deleted and kept for a record. One that is gone has no children.
func (s *Store) StoredChildren(dir int64, after string, limit int) (children []Inode, err error) {
	err = s.read(func(t *tree) error {
		for _, n := range t.page(dir, after, limit) {
			children = append(children, *n)
		}
		return nil
	})
	return children, err
}
