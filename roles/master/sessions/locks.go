package sessions

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"goosefs/internal/filelock"
)

const (
	lockLease   = 10 * time.Second // mounts tell of their locks several times as often, see client.KeepLocksEvery
	MaxLockWait = time.Second      // at most, in one call
	// firstTerm is that of a cluster's first leader: nobody gave locks before it.
	firstTerm = 2
)

// LockTable are the locks that programs have while one master leads.
//
// A mount holds all its locks under one lease, which is named by their session. As in NFS 4, it keeps or loses them together. A lease
// that is overdue is revoked only when its locks are in somebody's way, and never comes back: the mount goes on with another session.
//
// Invariants:
//
//   - The journal has a new lease, and lacks a revoked one, before anybody is told of the lock that caused this. So no later leader lets a
//     mount reclaim a lock that another has had meanwhile.
//   - No lock is granted while a lease exists whose locks this leader does not know.
//   - A lease is not revoked while a change under it is being applied. So that change precedes all that the next holder sees.
//
// Lock order: recording, then mu. Nothing waits with mu held.
//
// Where are file locks kept? In the leader's memory. Mounts renew them every few seconds, and a new leader grants none until all could
// (locks.go, fuse/file_locks.go).
type LockTable struct {
	journal   LockJournal
	inherited bool          // the leases of the previous leader are known
	grace     time.Duration // in which mounts reclaim their locks
	recording sync.Mutex

	mu         sync.Mutex
	graceEnds  time.Time
	files      map[string][]filelock.Lock
	leases     map[uint64]*lease
	absent     map[uint64]bool // of leases: inherited, and not reclaimed yet
	edits      uint64          // of the set of leases
	recordedTo uint64          // the journal has so many of them
	waits      map[*wait]bool
	last       map[string]uint64 // session that had a lock of a file last
	changed    chan struct{}     // closed when somebody gives up a lock
	fences     uint64
}

// LockWait is the longest time for which a new leader grants no lock, so that mounts can report those of earlier leaders.
func LockWait(term uint64, noMounts bool) time.Duration {
	if term <= firstTerm || noMounts {
		return 0
	}
	return lockLease
}

// NewLockTable makes the table of a leadership, with the leases that the journal has.
func NewLockTable(term uint64, grace time.Duration, journal LockJournal) *LockTable {
	l := &LockTable{
		journal: journal, grace: grace, files: map[string][]filelock.Lock{}, leases: map[uint64]*lease{}, absent: map[uint64]bool{},
		waits: map[*wait]bool{}, last: map[string]uint64{}, changed: make(chan struct{}), fences: term << 32,
	}
	var sessions []uint64
	sessions, l.inherited = journal.LockLeases()
	for _, session := range sessions {
		l.leases[session], l.absent[session] = &lease{}, true
	}
	return l
}

// Start begins the grace period, when mounts can reach the leader.
func (l *LockTable) Start(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.graceEnds = now.Add(l.grace)
	for _, inherited := range l.leases {
		inherited.due = l.graceEnds
	}
}

// setLocked gives a file other locks.
func (l *LockTable) setLocked(file string, locks []filelock.Lock) {
	if len(locks) == 0 {
		delete(l.files, file)
		return
	}
	l.files[file] = locks
}

// wakeLocked has those try again who wait.
func (l *LockTable) wakeLocked() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// dropLocked takes away the locks of a session.
func (l *LockTable) dropLocked(session uint64) {
	for file, locks := range l.files {
		l.setLocked(file, slices.DeleteFunc(locks, func(o filelock.Lock) bool { return o.Session == session }))
	}
	delete(l.absent, session)
	l.wakeLocked()
}

// LockRequest is a lock that somebody wants.
type LockRequest struct {
	File string
	filelock.Lock
	Test      bool // it is not taken
	Continues bool // its session has had a lease, so it gets no new one
}

// LockAnswer is what becomes of a [LockRequest].
type LockAnswer struct {
	Conflict *filelock.Lock
	Starting bool   // it is not known yet who has which
	Revoked  bool   // the session has lost its lease
	Fence    uint64 // number of one, if another session may have changed something under a lock of the file
	Changed  <-chan struct{}
}

// Take gives somebody a lock, unless it is only tested or another one has it. [LockTable.Record] must succeed before the caller says so.
func (l *LockTable) Take(r LockRequest, now time.Time) LockAnswer {
	l.mu.Lock()
	defer l.mu.Unlock()
	answer := LockAnswer{Changed: l.changed}
	if answer.Revoked = r.Continues && !r.Test && l.leaseLocked(r.Session, now) == nil; answer.Revoked {
		return answer
	}
	displaced, blocking := l.conflictsLocked(r.File, r.Lock, now)
	if len(blocking) > 0 {
		answer.Conflict = &blocking[0]
		return answer
	}
	if answer.Starting = l.startingLocked(r.Session, now); answer.Starting || r.Test {
		return answer
	}
	for _, lock := range displaced {
		l.revokeLocked(lock.Session)
	}
	for session := range l.absent { // any lock may be theirs
		l.revokeLocked(session)
	}
	if had, known := l.last[r.File]; !known || had != r.Session {
		l.fences++
		answer.Fence = l.fences
	}
	const most = 1 << 16 // of which it is known; of others a fence is raised
	if len(l.last) >= most {
		clear(l.last)
	}
	l.last[r.File] = r.Session
	l.files[r.File] = filelock.With(l.files[r.File], r.Lock)
	l.renewLocked(r.Session, now)
	return answer
}

// conflictsLocked returns the locks that are in the way of another: those of other mounts whose leases can be revoked, and the rest.
func (l *LockTable) conflictsLocked(file string, want filelock.Lock, now time.Time) (revocable, blocking []filelock.Lock) {
	for _, held := range l.files[file] {
		switch {
		case !held.Excludes(want):
		case held.Session != want.Session && l.leases[held.Session].revocable(now):
			revocable = append(revocable, held)
		default:
			blocking = append(blocking, held)
		}
	}
	return revocable, blocking
}

// startingLocked reports whether a session has to wait for locks that may yet be reclaimed, including its own.
func (l *LockTable) startingLocked(session uint64, now time.Time) bool {
	for other := range l.absent {
		if other == session || !l.leases[other].revocable(now) {
			return true
		}
	}
	return l.trustsLocked(now)
}

// GiveUp ends what the owner of a lock has in its range.
func (l *LockTable) GiveUp(file string, lock filelock.Lock) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.setLocked(file, filelock.Without(l.files[file], lock.Owner, lock.First, lock.Last))
	l.wakeLocked()
}

// Keep renews a session's lease, and takes its word for the locks that it has. It reports false if the lease is lost.
func (l *LockTable) Keep(session uint64, locks map[string][]filelock.Lock, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.leaseLocked(session, now) == nil {
		return false
	}
	l.dropLocked(session)
	for file, list := range locks {
		for _, lock := range list {
			if _, conflict := filelock.Conflict(l.files[file], lock); conflict {
				l.revokeLocked(session)
				return false
			}
			l.files[file] = filelock.With(l.files[file], lock)
		}
	}
	l.renewLocked(session, now)
	return true
}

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

// wait is a call in which a process waits for a lock by fcntl. A mount repeats such calls, so a cycle that closes between two of them is
// found by the next.
type wait struct {
	ctx  context.Context // ends if the process is interrupted
	file string
	want filelock.Lock
}

// BeginWait notes that the owner of a request waits for it, until end is called. If that would close a cycle of owners that wait for each
// other, it notes nothing and reports a deadlock. So only one owner of the cycle hears of it.
func (l *LockTable) BeginWait(ctx context.Context, r LockRequest, now time.Time) (end func(), deadlock bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	w := &wait{ctx, r.File, r.Lock}
	if l.closesCycleLocked(w, now) {
		return nil, true
	}
	l.waits[w] = true
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.waits, w)
	}, false
}

func (l *LockTable) closesCycleLocked(first *wait, now time.Time) bool {
	unvisited := map[filelock.Owner][]*wait{}
	for w := range l.waits {
		if w.ctx.Err() == nil {
			unvisited[w.want.Owner] = append(unvisited[w.want.Owner], w)
		}
	}
	for next := []*wait{first}; len(next) > 0; next = next[1:] {
		_, blocking := l.conflictsLocked(next[0].file, next[0].want, now)
		for _, held := range blocking {
			if held.Owner == first.want.Owner {
				return true
			}
			next = append(next, unvisited[held.Owner]...)
			delete(unvisited, held.Owner)
		}
	}
	return false
}
