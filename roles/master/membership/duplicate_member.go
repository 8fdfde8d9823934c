package membership

import (
	"fmt"
	"io/fs"
	"sync"
	"syscall"
	"time"
)

// incarnations finds out when two processes say that they are the same member: somebody copied a folder. Each process has a
// random number of its own. When the number of a member changes, the process was started again, and the old number is
// never heard any more, but for what was on its way. If it is, neither of the two is listened to until one is silent: whichever that
// is, the copy or the one that was copied.
type incarnations struct {
	inFlight       time.Duration // how long messages of a process that ended may still come
	conflictWindow time.Duration // with one of two silent for so long, the other is listened to again
	mu             struct {
		sync.Mutex
		members map[uint64]*memberIncarnations
	}
}

// memberIncarnations is what is known of one member.
type memberIncarnations struct {
	current  uint64
	since    time.Time
	lastSeen map[uint64]time.Time // by process, the present one and old ones: when it was last heard of
	conflict time.Time            // when an old process was last heard of beside the present one; zero: never
}

// newIncarnations: a process that is not listened to still says something in every election timeout or two, if it has a vote, and
// meets the others in every peerInterval in any case.
func newIncarnations(election time.Duration) *incarnations {
	l := &incarnations{inFlight: 3 * election, conflictWindow: max(10*election, 3*peerInterval)}
	l.mu.members = make(map[uint64]*memberIncarnations)
	return l
}

// check refuses what an old process of a member says, and both when two are alive.
func (l *incarnations) check(member, life uint64, now time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.mu.members[member]
	if m == nil {
		m = &memberIncarnations{current: life, since: now, lastSeen: make(map[uint64]time.Time)}
		l.mu.members[member] = m
	}
	_, known := m.lastSeen[life]
	silent := now.Sub(m.lastSeen[m.current]) > l.conflictWindow
	m.lastSeen[life] = now
	switch {
	case life == m.current:
	case !known:
		m.current, m.since = life, now
	case silent: // the old one outlived the present one
		m.current, m.since, m.conflict = life, now, time.Time{}
	default:
		if now.Sub(m.since) > l.inFlight {
			m.conflict = now
		}
		return duplicateMember(member)
	}
	if l.inConflict(m, now) {
		return duplicateMember(member)
	}
	return nil
}

func (l *incarnations) inConflict(m *memberIncarnations, now time.Time) bool {
	return !m.conflict.IsZero() && now.Sub(m.conflict) < l.conflictWindow
}

// duplicated are the members of which two processes are alive.
func (l *incarnations) duplicated(now time.Time) (members []uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, m := range l.mu.members {
		if l.inConflict(m, now) {
			members = append(members, id)
		}
	}
	return members
}

func duplicateMember(member uint64) error {
	return &fs.PathError{Op: "raft", Path: fmt.Sprintf("master %x: another process runs as this member; is its folder a copy?", member), Err: syscall.EPERM}
}
