package queue

import (
	"testing"
	"testing/synctest"

	"goosefs/fuse/queue"
	"goosefs/test/rolestest"
)

// A holder that has lost its grant, but not its stream, hears of another client's change by a path that it has renamed. It shows that
// change once its rename is applied.
func TestLateRenameShowsWhatOthersHaveChanged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startStage(t, &counts{of: map[string]int{}}).newWorld(1)
		h, a := w.startHost(queue.Lazy, t.TempDir()), w.newArea()
		defer h.stop()
		p := w.newProgram(h, a)
		for _, dir := range []string{"/a", "/b", "/c", "/old"} {
			w.must(p.try(w.newChange(mkdir, a.root+dir)))
		}
		w.must(h.drain(w.ctx))
		links := func(change func(from, to string)) {
			for i := range w.cluster.Masters {
				change(h.name, rolestest.MasterName(i))
			}
		}
		links(w.cluster.Net.Silence)
		move, intrusion := change{verb: rename, at: a.root + "/old", to: a.root + "/new"}, w.newChange(put, a.root+"/old/file")
		before := p.model()
		w.must(p.try(move))
		w.must(callMasters(w.ctx, w.observer, intrusion))
		links(w.cluster.Net.Heal)
		w.must(h.drain(w.ctx))
		h.session.Sync(w.ctx)
		if w.revocations.of(h) == 0 {
			t.Error("no grant was revoked")
		}
		a.model = before.after(intrusion).after(move)
		w.checkMount(h, a)
	})
}
