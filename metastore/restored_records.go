package metastore

import "slices"

func (r *Record) parkedIfRestored() *Record {
	if r.Restored && r.Destructive() {
		r.Park, r.Reason = Restored, "it comes from a backup or a recovered journal, and the under file system may have changed since"
	}
	return r
}

// MarkRestored says that the state is that of a backup, which begins a new cluster. What it would remove in a UFS is parked, and so
// are the pending files whose bytes only workers had. It is called before any command is applied.
func (s *Store) MarkRestored() error {
	if err := s.parkWithoutBytes(); err != nil {
		return err
	}
	return s.markRecordsRestored()
}

// markRecordsRestored says of all records that a UFS may be ahead of them, and makes the state durable.
func (s *Store) markRecordsRestored() error {
	s.batch.Lock()
	s.mu.Lock()
	t := s.treeLocked()
	for _, m := range s.mu.mounts {
		if len(m.Intents) > 0 {
			s.mu.state.log.restored = true
			t.setMount(m) // so that there is something to flush
		}
		for _, seq := range slices.Clone(t.log().of(m.ID).all) {
			r := *t.log().records[seq]
			if r.Restored, r.Older = true, r.Older && r.Kind != Move; r.Held != "" {
				r = *r.unheld()
			}
			t.setRecord(r.parkedIfRestored())
		}
	}
	t.close()
	s.mu.Unlock()
	s.batch.Unlock()
	return s.Checkpoint()
}
