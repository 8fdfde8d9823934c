package metastore

import (
	"encoding/binary"

	"goosefs/metastore/metapb"
)

// SetSessions says which mounts may have a lease, so that a new leader knows which to wait for.
type SetSessions struct {
	Header
	IDs []uint64
}

// Encode is the command as the log holds it.
func (c SetSessions) Encode() []byte { return encode(c) }

func (c SetSessions) name() string { return "sessions" }

func (c SetSessions) fill(m *metapb.Command) {
	m.Body = &metapb.Command_SetSessions{SetSessions: &metapb.SetSessions{Ids: c.IDs}}
}

func (c SetSessions) apply(t *tree) (*Result, error) {
	t.s.mu.state.sessions = sessionSetOf(c.IDs)
	return &Result{}, nil
}

// Sessions are the ids of the last [SetSessions].
func (s *Store) Sessions() []uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.state.sessions.ids()
}

// sessionSet is ids as a value that can be compared and shared.
type sessionSet string

func sessionSetOf(ids []uint64) sessionSet {
	var b []byte
	for _, id := range ids {
		b = binary.BigEndian.AppendUint64(b, id)
	}
	return sessionSet(b)
}

func (s sessionSet) ids() (ids []uint64) {
	for b := []byte(s); len(b) > 0; b = b[8:] {
		ids = append(ids, binary.BigEndian.Uint64(b))
	}
	return ids
}
