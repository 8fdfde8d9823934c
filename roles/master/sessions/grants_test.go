package sessions

import (
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/wire"
	"goosefs/metastore"
)

// holder is a mount with one tree.
type holder struct {
	*Recalls
	held        []metastore.Grant
	obeys       bool
	leasedUntil func() time.Time
}

func newHolder(t *testing.T) *holder {
	h := &holder{leasedUntil: func() time.Time { return time.Now().Add(wire.SessionLease) }}
	h.Recalls = NewRecalls(t.Context(), RecallOptions{
		Grants: func() []metastore.Grant { return h.held }, Go: func(do func()) { go do() },
		LeasedUntil: func(uint64) time.Time { return h.leasedUntil() },
		Revoke:      func(metastore.Grant) error { h.held = nil; return nil },
		Notify: func(uint64, string) {
			if h.obeys {
				h.held = nil
			}
		},
	})
	return h
}

// recall returns how long another client waits for the tree, in simulated time.
func (h *holder) recall(t *testing.T, cause RecallCause) time.Duration {
	t.Helper()
	began := time.Now()
	h.held = []metastore.Grant{{Tree: "/a/b", Queue: 1, Session: 1}}
	if err := h.Await(t.Context(), h.held, cause); err != nil || len(h.held) > 0 {
		t.Fatalf("%v are held; %v", h.held, err)
	}
	return time.Since(began)
}

func TestHowLongARecallWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHolder(t)
		if waited := h.recall(t, Incidental); waited != wire.DemandWait {
			t.Errorf("%v for a holder that renews its lease and keeps the tree", waited)
		}
		end := time.Now().Add(time.Second)
		h.leasedUntil = func() time.Time { return end }
		if waited := h.recall(t, Incidental); waited != time.Second {
			t.Errorf("%v for a silent holder with a second of its lease", waited)
		}
		h.options.Began = time.Now()
		if waited := h.recall(t, Incidental); waited != wire.SessionLease {
			t.Errorf("%v under a new leader", waited)
		}
		h.obeys = true
		h.recall(t, Incidental)
		if recalled, revoked := h.Counts(); recalled != 4 || revoked != 3 {
			t.Errorf("%d recalls, %d revocations", recalled, revoked)
		}
	})
}

func TestContendedTreeIsNotGranted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHolder(t)
		h.obeys = true
		for _, cause := range []RecallCause{Incidental, Incidental, Contending} {
			if h.recall(t, cause); h.Contended("/a/b") {
				t.Fatal("contended before its second recall by another client")
			}
		}
		h.recall(t, Contending)
		for tree, want := range map[string]bool{"/a": true, "/a/b": true, "/a/b/c": false, "/a/c": false} {
			if h.Contended(tree) != want {
				t.Errorf("%s: want %v", tree, want)
			}
		}
		if time.Sleep(contendedFor); h.Contended("/a/b") {
			t.Error("still contended")
		}
	})
}

func TestUntilRecalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHolder(t)
		ended := func(queue uint64) func() bool {
			ctx, stop := h.UntilRecalled(t.Context(), queue)
			t.Cleanup(stop)
			return func() bool { return ctx.Err() != nil }
		}
		before, ofAnother := ended(1), ended(2)
		h.held = []metastore.Grant{{Tree: "/a", Queue: 1, Session: 1}}
		h.Begin(h.held[0], Contending)
		synctest.Wait()
		during := ended(1)
		h.held = nil // by a list, of which the recall has yet to hear
		after := ended(1)
		if !before() || !during() || after() || ofAnother() {
			t.Errorf("ended: before %t, during %t, after %t, of another queue %t", before(), during(), after(), ofAnother())
		}
		h.ListApplied(1)
	})
}
