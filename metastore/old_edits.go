package metastore

// IsOldEdit stands in for the [Edit] that a put from before format 17 lacks. It reports whether a version may follow one that its UFS has.
func (s *Store) IsOldEdit(n *Inode) bool {
	return n.FileNumber() != n.ID && (s.Format() < editFormat || n.Described > 0 || n.Origin != 0)
}
