package sessions

import (
	"context"
	"maps"
	"slices"
	"time"
)

// Overdue leases that are in nobody's way are forgotten after these times: their mounts have probably ended.
const (
	forgetIdle    = time.Minute // without locks
	forgetHolding = 24 * time.Hour
)

// LockJournal keeps the ids of the leases for the next leader.
type LockJournal interface {
	// LockLeases returns them, and reports whether the journal's format can hold them.
	LockLeases() (sessions []uint64, supported bool)
	RecordLockLeases(ctx context.Context, sessions []uint64) error
}

type lease struct {
	due      time.Time // for its renewal
	changing int       // changes under it that are being applied
}

func (s *lease) revocable(now time.Time) bool { return !now.Before(s.due) && s.changing == 0 }

// trustsLocked reports whether any session may reclaim locks, because the previous leader could not record its leases.
func (l *LockTable) trustsLocked(now time.Time) bool { return !l.inherited && now.Before(l.graceEnds) }

// leaseLocked returns the lease that a session claims to have, or nil.
func (l *LockTable) leaseLocked(session uint64, now time.Time) *lease {
	if l.leases[session] == nil && l.trustsLocked(now) {
		l.renewLocked(session, now)
		l.absent[session] = true
	}
	return l.leases[session]
}

// renewLocked renews a lease, or begins one.
func (l *LockTable) renewLocked(session uint64, now time.Time) {
	if l.leases[session] == nil {
		l.forgetLocked(now)
		l.leases[session] = &lease{}
		l.edits++
	}
	l.leases[session].due = now.Add(lockLease)
}

func (l *LockTable) revokeLocked(session uint64) {
	l.dropLocked(session)
	delete(l.leases, session)
	l.edits++
}

// forgetLocked bounds the number of leases.
func (l *LockTable) forgetLocked(now time.Time) {
	holding := maps.Clone(l.absent)
	for _, locks := range l.files {
		for _, lock := range locks {
			holding[lock.Session] = true
		}
	}
	for session, s := range l.leases {
		if s.revocable(now.Add(-forgetHolding)) || !holding[session] && s.revocable(now.Add(-forgetIdle)) {
			l.revokeLocked(session)
		}
	}
}

// Hold keeps a session's lease from being revoked until release is called. It reports false if the lease is lost.
func (l *LockTable) Hold(session uint64, now time.Time) (release func(), held bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.leaseLocked(session, now)
	if s == nil {
		return nil, false
	}
	s.changing++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		s.changing--
	}, true
}

// Record returns when the journal has the leases as they are now, if its format can hold them. Concurrent calls share one entry.
func (l *LockTable) Record(ctx context.Context) error {
	l.mu.Lock()
	needed, recorded := l.edits, l.recordedTo
	l.mu.Unlock()
	if recorded >= needed {
		return nil
	}
	l.recording.Lock()
	defer l.recording.Unlock()
	l.mu.Lock()
	edits, recorded, sessions := l.edits, l.recordedTo, slices.Sorted(maps.Keys(l.leases))
	l.mu.Unlock()
	if _, supported := l.journal.LockLeases(); recorded >= needed || !supported {
		return nil
	}
	if err := l.journal.RecordLockLeases(ctx, sessions); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recordedTo = edits
	return nil
}
