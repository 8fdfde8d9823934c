package master_test

import (
	"errors"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/wire/history"
	"goosefs/roles/master"
	"goosefs/test/wait"
)

// runAlone gives a master the journal of a cluster of its own, at another address, and returns the cluster's id. A used one has a directory
// with the name of its host.
func (q *quorum) runAlone(i int, used bool) string {
	q.t.Helper()
	q.start(i, func(o *master.Options) { o.Masters[0].Journal = hostOf(i) + ":1" }, i)
	defer q.stop(i)
	must(q.t, q.running[i].AwaitService(q.t.Context()))
	f := q.client(i)
	if used {
		must(q.t, f.Mkdir(q.t.Context(), "/"+hostOf(i), client.MkdirOptions{CacheOnly: true}))
	}
	return leading(q.t, f).ID
}

// restartToJoin restarts a master when it asks for that, as its process does.
func (q *quorum) restartToJoin(i int) {
	q.t.Helper()
	wait.Until(q.t, hostOf(i)+" asks for a restart", func() bool { return errors.Is(q.running[i].Err(), master.ErrRestart) })
	q.stop(i)
	q.start(i, nil, 0, 1, 2)
}

func (q *quorum) wantNamespaceOf(f *client.FS, i int) {
	q.t.Helper()
	_, err := f.Stat(q.t.Context(), "/"+hostOf(i), client.StatOptions{})
	must(q.t, err)
}

// awaitAdvice returns the cluster in the command that master i prints for a stray.
func (q *quorum) awaitAdvice(f *client.FS, i, stray int) string {
	q.t.Helper()
	command := regexp.MustCompile("goosefs fsadmin journal rejoin -address " + address(stray) + ` -cluster (\w+)`)
	var found []string
	wait.Until(q.t, hostOf(i)+" names "+hostOf(stray), func() bool {
		s, _ := f.ClusterOf(q.t.Context(), address(i))
		found = command.FindStringSubmatch(strings.Join(s.Problems, "\n"))
		return found != nil
	})
	return found[1]
}

func TestUnusedMastersJoin(t *testing.T) {
	t.Parallel()
	for name, used := range map[string]int{"none is used": -1, "the first is used": 0, "the last is used": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			q := newQuorum(t)
			f := q.client(0, 1, 2)
			for i := range 3 {
				q.runAlone(i, i == used)
			}
			for i := range 3 {
				if q.start(i, nil, 0, 1, 2); i != used {
					q.restartToJoin(i)
				} else if i == 0 {
					q.awaitProblem(f, "Master q1:9202 is listed, but has not joined q0:9202. Start or restart it with the same list of masters. "+
						"If it runs, see its log, and open that port for the other masters. If it is not to come, take it off their lists.")
				}
			}
			q.awaitVoters(f, 0, 1, 2)
			q.awaitHealth(f)
			if used >= 0 {
				q.wantNamespaceOf(f, used)
			}
		})
	}
}

// Of three masters with namespaces, the one that serves first goes on. The advice mends the others.
func TestUsedMastersConflict(t *testing.T) {
	t.Parallel()
	q := newQuorum(t)
	ids := []string{q.runAlone(0, true), q.runAlone(1, true), q.runAlone(2, true)}
	f := q.client(0, 1, 2)
	q.start(2, nil, 0, 1, 2)
	q.wantNamespaceOf(f, 2)
	for i := range 2 {
		q.start(i, nil, 0, 1, 2)
		q.awaitAdvice(f, i, i)
	}
	q.wantNamespaceOf(q.client(0, 1, 2), 2)
	for i := range 2 {
		if q.running[i].Ready(t.Context()) == nil || q.running[i].Leader(t.Context()) != "" {
			t.Errorf("%s serves", hostOf(i))
		}
		must(t, f.Rejoin(t.Context(), address(i), q.awaitAdvice(f, 2, i)))
		q.restartToJoin(i)
	}
	q.awaitVoters(f, 0, 1, 2)
	q.awaitHealth(f)
	want(t, f.Rejoin(t.Context(), address(0), ids[0]), syscall.EINVAL, "")
	want(t, f.Rejoin(t.Context(), address(0), ids[2]), syscall.EINVAL, "")
	want(t, f.Rejoin(t.Context(), address(3), ids[0]), syscall.EHOSTUNREACH, "")
	want(t, f.Rejoin(t.Context(), journal(0), ids[0]), syscall.ENOTSUP, "")
	q.wantNamespaceOf(f, 2)

	kept, _ := filepath.Glob(filepath.Join(q.folder(0), "*.aside-*"+ids[0]))
	if len(kept) != 2 {
		t.Fatalf("set aside: %v", kept)
	}
	q.start(3, func(o *master.Options) { o.JournalDir, o.MetaDir = kept[0], kept[1] }, 3)
	q.wantNamespaceOf(q.client(3), 0)
}

// The administrator prefers the namespace of the master that has yielded.
func TestServingMasterRejoins(t *testing.T) { testServingMasterRejoins(t, true) }

// The serving master still pauses between its dials of the other one.
func TestServingMasterRejoinsAtOnce(t *testing.T) { testServingMasterRejoins(t, false) }

func testServingMasterRejoins(t *testing.T, advised bool) {
	t.Parallel()
	q := newQuorum(t)
	id, _ := q.runAlone(0, true), q.runAlone(1, true)
	f := q.client(0, 1)
	q.start(0, nil, 0, 1, 2)
	q.wantNamespaceOf(f, 0)
	q.start(1, nil, 0, 1, 2)
	if advised {
		q.awaitAdvice(f, 1, 1)
	}
	must(t, f.Rejoin(t.Context(), address(0), id))
	q.restartToJoin(0)
	q.awaitVoters(f, 0, 1)
	q.wantNamespaceOf(f, 1)
}

// A mount's client passes over a stray leader that comes first in its list, also after its own restart.
func TestClientStaysWithItsCluster(t *testing.T) {
	t.Parallel()
	q, dir := newQuorum(t), t.TempDir()
	own := q.runAlone(1, true)
	for i := range 2 {
		q.start(i, nil, i)
		must(t, q.running[i].AwaitService(t.Context()))
	}
	open := func() *client.FS {
		cfg := client.Config{Masters: []string{address(0), address(1)}, Network: q.net.Host("client")}
		cfg.RememberMasters(dir)
		f, err := client.New(cfg)
		must(t, err)
		t.Cleanup(func() { f.Close() })
		f.FollowMasters(t.Context())
		return f
	}
	bound := open().Bind(history.NewBinding(history.Of(own, 0)))
	if leader, err := bound.Leader(t.Context()); leader != address(1) {
		t.Errorf("its leader is %q, %v", leader, err)
	}
	q.wantNamespaceOf(bound, 1)
	must(t, bound.LearnMasters(t.Context()))
	q.wantNamespaceOf(open(), 1)
}
