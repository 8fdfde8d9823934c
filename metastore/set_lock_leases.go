package metastore

import "goosefs/metastore/metapb"

// SetLockLeases names the mounts whose file locks are intact. A new leader lets only those reclaim their locks.
type SetLockLeases struct {
	Header
	IDs []uint64
}

// Encode is the command as the log holds it.
func (c SetLockLeases) Encode() []byte { return encode(c) }

func (c SetLockLeases) name() string { return "lockleases" }

func (c SetLockLeases) fill(m *metapb.Command) {
	m.Body = &metapb.Command_SetLockLeases{SetLockLeases: &metapb.SetLockLeases{Ids: c.IDs}}
}

func (c SetLockLeases) apply(t *tree) (*Result, error) {
	t.s.mu.state.lockLeases = sessionSetOf(c.IDs)
	return &Result{}, nil
}

// LockLeases returns the ids of the last [SetLockLeases], and reports whether the journal's format has that command.
func (s *Store) LockLeases() (ids []uint64, supported bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.state.lockLeases.ids(), s.mu.state.format >= lockLeasesFormat
}
