package sessions

import (
	"maps"
	"time"
)

// SessionOf returns the id of a client's session, if it has exactly one.
func (t *Table) SessionOf(client string) (id uint64, found bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.onlySessionLocked(client); s != nil {
		return s.id, true
	}
	return 0, false
}

// Recall asks a mount to release a tree. It gets no later lease before that notice. One without a stream releases all by itself.
func (t *Table) Recall(id uint64, tree string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.sessions[id]; s != nil && s.stream != nil {
		n := s.stream.noticeLocked()
		n.Recalled = append(n.Recalled, tree)
	}
}

// LeasedUntil returns the end of a mount's lease. It is zero if the session has ended.
func (t *Table) LeasedUntil(id uint64) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.sessions[id]; s != nil {
		return s.leased
	}
	return time.Time{}
}

// OthersInside reports whether any mount but one may have cached something below a directory.
func (t *Table) OthersInside(dir string, except uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	found := maps.Clone(t.absent)
	for _, alias := range t.aliases(dir) {
		t.subscriptions.Inside(alias, found)
	}
	delete(found, t.sessions[except])
	return len(found) > 0
}
