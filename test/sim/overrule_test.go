package sim

import (
	"context"
	"sync"
	"testing"
	"time"
)

// overrule leaves a master with a journal in which many entries were replaced by few, and which ends at a checkpoint. Then its vote
// decides whether acknowledged changes survive. The usual checks judge the outcome. It gives up if the weather spoils a step.
func (w *world) overrule() {
	c := newClient(w, w.newcomer())
	change := func() op { return op{kind: mkdir, number: w.number(), path: c.path(), recursive: true} }
	isolated := func(m *member) (over func()) {
		return w.network.becomes(weather{cut: func(from, to uint64) bool { return from == m.id || to == m.id }})
	}
	done := change()
	if c.do(done) != acknowledged {
		return
	}

	// The leader is cut off, and logs what will never count. If it does, it only repeats an operation.
	old := w.member(c.target)
	l, over := old.alive(), isolated(old)
	ctx, cancel := context.WithTimeout(l.ctx, 200*time.Millisecond)
	defer cancel()
	var proposals sync.WaitGroup
	for range 40 {
		proposals.Go(func() { _, _ = l.log.Propose(ctx, done.command(l.now().UnixMilli())) })
	}
	proposals.Wait()
	elected := c.do(change()) == acknowledged
	over()
	if !elected || c.target == old.id {
		return
	}

	// Only it and the new leader get the next changes.
	leader, behind := w.member(c.target), w.member(1+2+3-c.target-old.id)
	time.Sleep(time.Second)
	over = isolated(behind)
	for range 3 {
		c.do(change())
	}
	time.Sleep(500 * time.Millisecond)
	if l.log.Checkpoint(l.ctx) == nil {
		w.injected(overruled)
	}
	time.Sleep(100 * time.Millisecond)
	w.end(old, fault{kind: kill, lasts: 200 * time.Millisecond})
	w.end(leader, fault{kind: kill, lasts: 5 * time.Second})
	over()
	c.do(change())
}

func TestOverruledLeader(t *testing.T) {
	v, _ := simulate(t, planOf(8), false)
	if v.Faults[overruled] != 1 || len(v.Complaints) > 0 {
		t.Errorf("%+v", v)
	}
}
