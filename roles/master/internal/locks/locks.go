// Package locks keeps the file locks of one leadership.
//
// Where are file locks kept? In the leader's memory. Mounts renew them every few seconds, and a new leader grants none until all could
// (locks.go, fuse/file_locks.go).
package locks

import (
	"slices"
	"sync"
	"time"

	"goosefs/filelock"
)

const (
	lockLease = 10 * time.Second // mounts tell of their locks several times as often, see client.KeepLocksEvery
	MaxWait   = time.Second      // at most, in one call
	// firstTerm is that of a cluster's first leader: nobody gave locks before it.
	firstTerm = 2
)

// Table are the locks that programs have while one master leads.
type Table struct {
	mu        sync.Mutex
	startedAt time.Time // before that others may have locks that this leader has not heard of
	files     map[string][]filelock.Lock
	sessions  map[uint64]time.Time // until when they are believed to live
	last      map[string]uint64    // session that had a lock of a file last
	changed   chan struct{}        // closed when somebody gives up a lock
	fences    uint64
}

// Wait is how long a new leader grants no lock, so that mounts can report those of earlier leaders.
func Wait(term uint64, noMounts bool) time.Duration {
	if term <= firstTerm || noMounts {
		return 0
	}
	return lockLease
}

func New(term uint64, startedAt time.Time) *Table {
	l := &Table{files: make(map[string][]filelock.Lock), sessions: make(map[uint64]time.Time), last: make(map[string]uint64), changed: make(chan struct{})}
	l.startedAt, l.fences = startedAt, term<<32
	return l
}

// setLocked gives a file other locks.
func (l *Table) setLocked(file string, locks []filelock.Lock) {
	if len(locks) == 0 {
		delete(l.files, file)
		return
	}
	l.files[file] = locks
}

// wakeLocked has those try again who wait.
func (l *Table) wakeLocked() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// dropLocked takes away what the sessions have for which lost is true.
func (l *Table) dropLocked(lost func(session uint64) bool) {
	for file, locks := range l.files {
		l.setLocked(file, slices.DeleteFunc(slices.Clone(locks), func(o filelock.Lock) bool { return lost(o.Session) }))
	}
	l.wakeLocked()
}

// expireLocked ends sessions that fell silent.
func (l *Table) expireLocked(now time.Time) {
	expired := make(map[uint64]bool)
	for session, until := range l.sessions {
		if now.After(until) {
			expired[session] = true
			delete(l.sessions, session)
		}
	}
	if len(expired) > 0 {
		l.dropLocked(func(session uint64) bool { return expired[session] })
	}
}

// Answer is what becomes of somebody who wants a lock.
type Answer struct {
	Conflict *filelock.Lock
	Starting bool   // it is not known yet who has which
	Fence    uint64 // number of one, if another session may have changed something under a lock of the file
	Changed  <-chan struct{}
}

// Take gives somebody a lock, unless it is only tested or another one has it.
func (l *Table) Take(file string, want filelock.Lock, test bool, now time.Time) Answer {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.expireLocked(now)
	answer := Answer{Changed: l.changed}
	if conflict, is := filelock.Conflict(l.files[file], want); is {
		answer.Conflict = &conflict
		return answer
	}
	if answer.Starting = now.Before(l.startedAt); answer.Starting || test {
		return answer
	}
	if had, known := l.last[file]; !known || had != want.Session {
		l.fences++
		answer.Fence = l.fences
	}
	const most = 1 << 16 // of which it is known; of others a fence is raised
	if len(l.last) >= most {
		clear(l.last)
	}
	l.last[file] = want.Session
	l.files[file] = filelock.With(l.files[file], want)
	l.sessions[want.Session] = now.Add(lockLease)
	return answer
}

func (l *Table) GiveUp(file string, lock filelock.Lock) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.setLocked(file, filelock.Without(l.files[file], lock.Owner, lock.First, lock.Last))
	l.wakeLocked()
}

// Keep takes a session's word for the locks that it has, and gives those that it has lost.
func (l *Table) Keep(session uint64, locks map[string][]filelock.Lock, now time.Time) (lost map[string][]filelock.Lock) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.expireLocked(now)
	delete(l.sessions, session)
	l.dropLocked(func(other uint64) bool { return other == session })
	lost = make(map[string][]filelock.Lock)
	for file, list := range locks {
		for _, lock := range list {
			if _, conflict := filelock.Conflict(l.files[file], lock); conflict {
				lost[file] = append(lost[file], lock)
				continue
			}
			l.files[file] = filelock.With(l.files[file], lock)
			l.sessions[session] = now.Add(lockLease)
		}
	}
	return lost
}
