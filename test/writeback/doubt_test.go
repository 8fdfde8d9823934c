package writeback

import (
	"syscall"
	"testing"

	"goosefs/internal/client"
)

// doubtful is a call that writes through, the request that it makes, and the one by which the leader asks what has become of that.
type doubtful struct {
	request, question string
	call              func(a *actor, in *area) bool
	next              func(a *actor, in *area) bool // a change of the name afterwards
}

func doubtfulCalls() map[string]doubtful {
	do := func(c change) func(*actor, *area) bool { return func(a *actor, in *area) bool { return a.do(in, c) } }
	writes := func(name string) func(*actor, *area) bool {
		return func(a *actor, in *area) bool { return a.writeOf(in, name, small) }
	}
	streams := func(a *actor, in *area) bool { return a.streams(in, "a/g", small) }
	return map[string]doubtful{
		"mkdir":  {"mkdir a/e", "stat a/e", do(change{verb: mkdir, name: "a/e"}), writes("a/e")},
		"rename": {"move {a/d/f", "moved a/g", do(change{verb: rename, from: "a/d/f", name: "a/g"}), writes("a/g")},
		"remove": {"remove {a/d/f", "stat a/d/f", do(change{verb: remove, name: "a/d/f"}), do(change{verb: rename, from: "a/d/f", name: "a/g"})},
		"stream": {"complete a/g", "landed a/g", streams, writes("a/g")},
	}
}

// withTree has the store hold a/d/f and a/d/h, and the namespace know all of a.
func withTree(w *world, through *actor) *area {
	in := w.areaOf("a")
	through.do(in, change{verb: mkdir, name: "a/d"})
	through.writeOf(in, "a/d/f", small)
	through.writeOf(in, "a/d/h", small)
	through.list(in, "a", client.StatOptions{})
	return in
}

func TestCallSucceedsWhoseAnswerWasLost(t *testing.T) {
	for name, d := range doubtfulCalls() {
		t.Run(name, func(t *testing.T) {
			direct(t, func(w *world, _, through *actor, _ *area) {
				in := withTree(w, through)
				w.next(d.request, nil)
				if !d.call(through, in) {
					w.fail("the call fails, and the store has followed it")
				}
			})
		})
	}
}

// The checks of any run show that the store and the namespace are as before.
func TestCallFailsWhoseRequestWasLost(t *testing.T) {
	for name, d := range doubtfulCalls() {
		t.Run(name, func(t *testing.T) {
			direct(t, func(w *world, _, through *actor, _ *area) {
				in := withTree(w, through)
				w.next(d.request, failure("a", syscall.ETIMEDOUT, "no answer", true))
				if d.call(through, in) {
					w.fail("the call succeeds, and the store has not followed it")
				}
			})
		})
	}
}

// The checks at the end show that nothing is parked.
func TestOwnWorkIsNoConflictAfterACallThatStayedInDoubt(t *testing.T) {
	for name, d := range doubtfulCalls() {
		t.Run(name, func(t *testing.T) {
			direct(t, func(w *world, back, through *actor, _ *area) {
				in := withTree(w, through)
				w.next(d.request, nil)
				w.next(d.question, failure("a", syscall.ETIMEDOUT, "no answer", true))
				if d.call(through, in) {
					w.fail("the call succeeds, and nobody knows what the store has done")
				}
				d.next(back, in)
			})
		})
	}
}

func TestHalfOfARefusedRemovalIsNotShown(t *testing.T) {
	direct(t, func(w *world, back, through *actor, _ *area) {
		in := withTree(w, through)
		w.next("remove {a/d/h", failure("a/d/h", syscall.EACCES, "the store refuses", false))
		if through.do(in, change{verb: removeAll, name: "a/d"}) {
			w.fail("the removal succeeds")
		}
		if back.stat(in, "a/d/f").ID != 0 || back.stat(in, "a/d/h").ID == 0 {
			w.fail("the namespace does not show what is left")
		}
	})
}
