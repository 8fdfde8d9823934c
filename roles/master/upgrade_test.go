package master_test

import (
	"log/slog"
	"strings"
	"syscall"
	"testing"

	"goosefs/client"
	"goosefs/roles/master"
	"goosefs/test/program"
	"goosefs/test/wait"
)

// While masters are upgraded one by one, the leader does without what the old ones do not know. Afterwards no old one can come.
func TestMastersOfTwoVersions(t *testing.T) {
	b := newSlowBucket(allSteps)
	put(t, b, "a/x", "x")
	q := newQuorum(t)
	q.root = b
	var said program.Output
	old := func(o *master.Options) {
		o.Format, o.Release, o.Log = 1, "0.0.1", slog.New(slog.NewTextHandler(&said, nil))
	}
	for i := range 3 {
		q.start(i, old, 0, 1, 2)
	}
	f := q.client(0, 1, 2)
	q.awaitVoters(f, 0, 1, 2)
	for i := range 3 {
		q.stop(i)
		q.start(i, nil, 0, 1, 2)
		q.awaitAvailable(f, i)
		q.elect(f, i)
		if i == 2 {
			break
		}
		wantNames(t, f, "/a", false, "x")
		must(t, f.Rename(t.Context(), "/a", "/b"))
		if has(t, b, "a/x") || !has(t, b, "b/x") {
			t.Errorf("with %d new masters the bucket follows later", i+1)
		}
		must(t, f.Rename(t.Context(), "/b", "/a"))
		_, err := f.StartLoad(t.Context(), "/a", client.LoadOptions{})
		want(t, err, syscall.ENOTSUP, "runs goosefs 0.0.1, which does not know this: upgrade it first")
	}
	wait.Until(t, "the leader knows that all masters are new", func() bool {
		_, err := f.StartLoad(t.Context(), "/a", client.LoadOptions{})
		return err == nil
	})
	q.stop(0)
	q.wipe(0)
	q.start(0, old, 0, 1, 2)
	wait.Until(t, "an old master is refused", func() bool {
		return strings.Contains(said.String(), "runs goosefs 0.0.1, and the journal needs format 3: install the version of the other masters there")
	})
}
