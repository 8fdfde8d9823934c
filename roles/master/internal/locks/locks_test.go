package locks

import (
	"testing"
	"time"

	"goosefs/filelock"
)

func exclusive(session, program uint64) filelock.Lock {
	return filelock.Lock{Owner: filelock.Owner{Session: session, Program: program, Flock: true}, Exclusive: true, Last: ^uint64(0)}
}

// A lock ends when its mount is silent for too long, and not before.
func TestLocksEndWithTheirLease(t *testing.T) {
	now := time.Unix(1000, 0)
	l := New(firstTerm, now)
	if a := l.Take("x", exclusive(1, 1), false, now); a.Conflict != nil || a.Starting {
		t.Fatalf("nobody has it: %+v", a)
	}
	kept := map[string][]filelock.Lock{"x": {exclusive(1, 1)}}
	for range 5 {
		now = now.Add(lockLease)
		if lost := l.Keep(1, kept, now); len(lost) != 0 {
			t.Fatalf("lost %+v", lost)
		}
		if a := l.Take("x", exclusive(2, 1), false, now); a.Conflict == nil || *a.Conflict != exclusive(1, 1) {
			t.Fatalf("session 1 lives: %+v", a)
		}
	}
	now = now.Add(lockLease + 1)
	if a := l.Take("x", exclusive(2, 1), false, now); a.Conflict != nil || a.Fence == 0 {
		t.Fatalf("session 1 is dead: %+v", a)
	}
	if lost := l.Keep(1, kept, now); len(lost["x"]) != 1 {
		t.Errorf("session 1 was not dead, and does not hear that it lost the lock: %+v", lost)
	}
}

// A new leader gives nobody a lock until all mounts had the time to tell of theirs.
func TestNewLeaderLearnsLocks(t *testing.T) {
	now := time.Unix(1000, 0)
	l := New(firstTerm+1, now.Add(Wait(firstTerm+1, false)))
	if a := l.Take("x", exclusive(2, 1), false, now); !a.Starting {
		t.Fatalf("given at once: %+v", a)
	}
	now = now.Add(lockLease / 2)
	l.Keep(1, map[string][]filelock.Lock{"x": {exclusive(1, 1)}}, now)
	now = now.Add(lockLease / 2)
	if a := l.Take("y", exclusive(2, 1), false, now); a.Starting || a.Conflict != nil {
		t.Errorf("nobody has y: %+v", a)
	}
	if a := l.Take("x", exclusive(2, 1), false, now); a.Conflict == nil {
		t.Errorf("session 1 has x: %+v", a)
	}
	if l.Keep(1, nil, now); len(l.files["x"]) != 0 {
		t.Error("session 1 has ended, and its lock has not")
	}
	if a := l.Take("x", exclusive(2, 1), true, now); a.Conflict != nil || len(l.files["x"]) != 0 {
		t.Errorf("a test takes nothing: %+v", a)
	}
}

// Only what another session may have changed needs a fence.
func TestFences(t *testing.T) {
	now := time.Unix(1000, 0)
	l := New(firstTerm, now)
	for i, c := range []struct {
		session uint64
		fence   bool
	}{{1, true}, {1, false}, {2, true}, {1, true}, {1, false}} {
		a := l.Take("x", exclusive(c.session, 1), false, now)
		if a.Conflict != nil || (a.Fence != 0) != c.fence {
			t.Errorf("%d: %+v", i, a)
		}
		l.GiveUp("x", exclusive(c.session, 1))
	}
}
