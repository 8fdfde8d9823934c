package metastore

// restoreGap bounds how many ids a restored cluster skips.
const restoreGap = 1 << 28

// SkipIDs skips a random number of ids, for a cluster that begins with this state as its backup. The cluster that wrote the backup went on
// from the same id. Without the gap, later versions of one file in the two clusters could get the same id, and so the same ETag, which S3
// clients keep without its history. It is called while no command is applied.
func (s *Store) SkipIDs(random uint64) error {
	s.batch.Lock()
	s.mu.Lock()
	t := s.treeLocked()
	if next := s.mu.state.nextContainer + int64(random%restoreGap); next <= lastFloor {
		s.mu.state.nextContainer = next
		t.writeEntry(t.inode(RootID)) // so that there is something to flush
	}
	t.close()
	s.mu.Unlock()
	s.batch.Unlock()
	return s.Checkpoint()
}
