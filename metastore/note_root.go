package metastore

import "maps"

// NoteAtRoot sets an extended attribute of /, for a cluster that begins with this state as its backup. It is called while no command is
// applied.
func (s *Store) NoteAtRoot(name string, value []byte) error {
	s.batch.Lock()
	s.mu.Lock()
	t := s.treeLocked()
	root := *t.inode(RootID)
	root.Xattr = map[string][]byte{}
	maps.Copy(root.Xattr, t.inode(RootID).Xattr)
	root.Xattr[name] = value
	t.update(&root)
	t.close()
	s.mu.Unlock()
	s.batch.Unlock()
	return s.Checkpoint()
}
