package sessions

import (
	"context"
	"slices"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/filelock"
)

type journal struct {
	sessions    []uint64
	unsupported bool
	failure     error
	entries     int
}

func (j *journal) LockLeases() ([]uint64, bool) { return j.sessions, !j.unsupported }

func (j *journal) RecordLockLeases(_ context.Context, sessions []uint64) error {
	if j.failure == nil {
		j.sessions, j.entries = sessions, j.entries+1
	}
	return j.failure
}

// cluster is a leader with its journal and its clock.
type cluster struct {
	*LockTable
	t       *testing.T
	journal journal
	now     time.Time
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, now: time.Unix(1000, 0)}
	c.elect(firstTerm)
	return c
}

func (c *cluster) elect(term uint64) {
	c.LockTable = NewLockTable(term, LockWait(term, false), &c.journal)
	c.Start(c.now)
}

func (c *cluster) pass(d time.Duration) { c.now = c.now.Add(d) }

func exclusive(session uint64) filelock.Lock {
	return filelock.Lock{Session: session, Program: 1, Exclusive: true, Last: ^uint64(0)}
}

func (c *cluster) take(session uint64, file string) LockAnswer {
	c.t.Helper()
	answer := c.Take(LockRequest{File: file, Lock: exclusive(session)}, c.now)
	if err := c.Record(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
	return answer
}

func (c *cluster) mustTake(session uint64, file string) LockAnswer {
	c.t.Helper()
	a := c.take(session, file)
	if a.Conflict != nil || a.Starting || a.Revoked {
		c.t.Fatalf("session %d does not get %s: %+v", session, file, a)
	}
	return a
}

// wantLease checks that a session can write and renew its lock of x, or neither.
func (c *cluster) wantLease(session uint64, want bool) {
	c.t.Helper()
	release, held := c.Hold(session, c.now)
	if held {
		release()
	}
	if kept := c.Keep(session, map[string][]filelock.Lock{"x": {exclusive(session)}}, c.now); held != want || kept != want {
		c.t.Fatalf("session %d may write: %t, keeps its lock: %t; want %t", session, held, kept, want)
	}
}

// A lock ends when its mount is silent for too long and another wants it, and not before. It does not come back.
func TestLocksEndWithTheirLease(t *testing.T) {
	c := newCluster(t)
	c.mustTake(1, "x")
	for range 5 {
		c.wantLease(1, true)
		if c.pass(lockLease - 1); c.take(2, "x").Conflict == nil {
			t.Fatal("session 1 lives")
		}
	}
	c.pass(time.Hour)
	c.mustTake(2, "y")
	if a := c.Take(LockRequest{File: "x", Lock: exclusive(2), Test: true}, c.now); a.Conflict != nil {
		t.Fatalf("session 1 is overdue: %+v", a)
	}
	c.wantLease(1, true)
	if c.pass(lockLease); c.mustTake(2, "x").Fence == 0 {
		t.Error("session 1 may have changed the file")
	}
	c.GiveUp("x", exclusive(2))
	if a := c.Take(LockRequest{File: "z", Lock: exclusive(1), Continues: true}, c.now); !a.Revoked {
		t.Errorf("a revoked session gets another lock: %+v", a)
	}
	c.wantLease(1, false)
	c.elect(firstTerm + 1)
	c.wantLease(1, false)
	if c.journal.entries != 3 {
		t.Errorf("two leases and a revocation have taken %d entries", c.journal.entries)
	}
}

func TestChangeUnderWayKeepsItsLease(t *testing.T) {
	for _, elected := range []bool{false, true} {
		c := newCluster(t)
		if c.mustTake(1, "x"); elected {
			c.elect(firstTerm + 1)
		}
		release, _ := c.Hold(1, c.now)
		c.pass(time.Hour)
		if a := c.take(2, "x"); a.Conflict == nil && !a.Starting {
			t.Errorf("granted during the change: %+v", a)
		}
		release()
		c.mustTake(2, "x")
	}
}

// A new leader gives nobody a lock until all mounts have told of theirs, or had the time.
func TestNewLeaderLearnsLocks(t *testing.T) {
	c := newCluster(t)
	c.mustTake(1, "x")
	c.elect(firstTerm + 1)
	if c.pass(lockLease - 1); !c.take(2, "y").Starting {
		t.Fatal("given at once")
	}
	c.wantLease(1, true)
	c.mustTake(2, "y")
	if c.take(2, "x").Conflict == nil {
		t.Error("session 1 has x")
	}
	c.Keep(1, nil, c.now)
	c.mustTake(2, "x")
}

// A mount that misses the grace period keeps its locks until any lock is granted.
func TestLateReclaim(t *testing.T) {
	c := newCluster(t)
	c.mustTake(1, "x")
	c.elect(firstTerm + 1)
	c.pass(time.Hour)
	c.elect(firstTerm + 2)
	if c.pass(time.Hour); !c.take(1, "y").Starting {
		t.Error("a lock was granted to a mount whose others are not known")
	}
	c.wantLease(1, true)
	c.elect(firstTerm + 3)
	c.pass(lockLease)
	c.mustTake(2, "x")
	c.GiveUp("x", exclusive(2))
	c.elect(firstTerm + 4)
	c.wantLease(1, false)
}

// During an upgrade, the journal has no leases.
func TestReclaimWithoutARecord(t *testing.T) {
	c := newCluster(t)
	c.journal.unsupported = true
	c.elect(firstTerm + 1)
	c.wantLease(1, true)
	if c.Keep(2, map[string][]filelock.Lock{"x": {exclusive(2)}}, c.now) {
		t.Error("two sessions have reclaimed one lock")
	}
	if !c.take(3, "y").Starting {
		t.Error("given in the grace period")
	}
	c.pass(lockLease)
	c.wantLease(4, false)
	c.journal.unsupported = false
	if err := c.Record(t.Context()); err != nil || !slices.Equal(c.journal.sessions, []uint64{1}) {
		t.Errorf("after the upgrade, the journal has %v; %v", c.journal.sessions, err)
	}
}

func TestFailedRecordIsRepeated(t *testing.T) {
	c := newCluster(t)
	c.journal.failure = syscall.ENOSPC
	c.Take(LockRequest{File: "x", Lock: exclusive(1)}, c.now)
	if err := c.Record(t.Context()); err != syscall.ENOSPC {
		t.Errorf("got %v", err)
	}
	c.journal.failure = nil
	if c.mustTake(1, "x"); !slices.Equal(c.journal.sessions, []uint64{1}) {
		t.Errorf("the journal has %v", c.journal.sessions)
	}
}

func TestEndedMountsAreForgotten(t *testing.T) {
	c := newCluster(t)
	c.mustTake(1, "x")
	c.mustTake(2, "y")
	c.GiveUp("y", exclusive(2))
	c.pass(lockLease + forgetIdle)
	if c.mustTake(3, "y"); !slices.Equal(c.journal.sessions, []uint64{1, 3}) {
		t.Errorf("the journal has %v", c.journal.sessions)
	}
	c.pass(lockLease + forgetHolding)
	if c.mustTake(4, "z"); !slices.Equal(c.journal.sessions, []uint64{4}) {
		t.Errorf("the journal has %v", c.journal.sessions)
	}
}

// Three owners each hold a file. Only the wait that closes the cycle fails, and only while the others last.
func TestDeadlocks(t *testing.T) {
	c := newCluster(t)
	for session, file := range map[uint64]string{1: "a", 2: "b", 3: "c"} {
		c.mustTake(session, file)
	}
	begin := func(ctx context.Context, session uint64, file string, want bool) func() {
		t.Helper()
		end, deadlock := c.BeginWait(ctx, LockRequest{File: file, Lock: exclusive(session)}, c.now)
		if deadlock != want {
			t.Fatalf("session %d waits for %s: deadlock %t", session, file, deadlock)
		}
		return end
	}
	ctx := t.Context()
	begin(ctx, 1, "b", false)
	end := begin(ctx, 2, "c", false)
	begin(ctx, 4, "a", false)
	begin(ctx, 3, "a", true)
	end()
	begin(ctx, 3, "a", false)()
	interrupted, interrupt := context.WithCancel(ctx)
	begin(interrupted, 2, "c", false)
	interrupt()
	begin(ctx, 3, "a", false)
}

// Only what another session may have changed needs a fence.
func TestFences(t *testing.T) {
	c := newCluster(t)
	for i, step := range []struct {
		session uint64
		fence   bool
	}{{1, true}, {1, false}, {2, true}, {1, true}, {1, false}} {
		if a := c.mustTake(step.session, "x"); (a.Fence != 0) != step.fence {
			t.Errorf("%d: %+v", i, a)
		}
		c.GiveUp("x", exclusive(step.session))
	}
}
