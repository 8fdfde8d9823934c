package history

import (
	"os"
	"path/filepath"
	"testing"

	"goosefs/raftlog"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// end is one way in which a history ends.
type end struct {
	name    string
	masters int
	// prepare is called while the files have their first version, and returns the step that ends the history.
	prepare func(s *site) func()
	// keepsVersions says that workers keep their data, so that open files stay readable.
	keepsVersions bool
}

func ends() []end {
	return []end{
		{name: "empty journal", masters: 1, prepare: func(s *site) func() {
			return func() { s.restartEmpty(0) }
		}},
		{name: "formatMaster", masters: 1, prepare: func(s *site) func() {
			return func() {
				s.cluster.StopMaster(0)
				s.must(raftlog.Format(filepath.Join(s.masterDir(0), "journal")))
				s.must(os.RemoveAll(filepath.Join(s.masterDir(0), "metastore")))
				s.cluster.StartMaster(0)
			}
		}},
		{name: "restored backup", masters: 1, prepare: func(s *site) func() {
			backup, err := s.fs.Backup(s.t.Context(), s.t.TempDir())
			s.must(err)
			return func() {
				s.cluster.Restore = backup.Path
				s.restartEmpty(0)
			}
		}},
		{name: "recovery", masters: 3, prepare: loseTail, keepsVersions: true},
		{name: "another cluster", masters: 1, prepare: func(s *site) func() {
			return func() {
				old := s.cluster
				s.cluster = rolestest.Start(s.t, s.options)
				s.network.cluster.Store(s.cluster)
				old.Isolate("client") // it runs on
			}
		}},
	}
}

func (s *site) masterDir(i int) string {
	return filepath.Join(s.cluster.Dir(), rolestest.MasterName(i))
}

func (s *site) restartEmpty(i int) {
	s.cluster.StopMaster(i)
	s.must(os.RemoveAll(s.masterDir(i)))
	s.cluster.StartMaster(i)
}

// loseTail stops a master, and later recovers the cluster from it: all changes in between are lost.
func loseTail(s *site) func() {
	const survivor = 1
	c, ctx := s.cluster, s.t.Context()
	_, err := s.fs.IssueAccessKey(ctx, "someone") // the newest journal format can be reached only while all masters run
	s.must(err)
	leader, err := s.fs.ClusterOf(ctx, c.Addresses()[c.Leader()])
	s.must(err)
	wait.Until(s.t, "the survivor has all changes", func() bool {
		status, err := s.fs.ClusterOf(ctx, c.Addresses()[survivor])
		return err == nil && status.Applied >= leader.Applied
	})
	c.StopMaster(survivor)
	return func() {
		c.StopMaster(0)
		c.StopMaster(2)
		c.StartMaster(survivor)
		wait.NoError(s.t, "the recovery begins", func() error {
			_, err := s.fs.Recover(ctx, c.Addresses()[survivor], true)
			return err
		})
		wait.Until(s.t, "the survivor ends", func() bool { return c.Masters[survivor].Err() != nil })
		c.StopMaster(survivor)
		c.StartMaster(survivor)
	}
}

// forEachEnd runs a test for each end, on a site whose files have their second version.
func forEachEnd(t *testing.T, test func(t *testing.T, s *site, e end, endHistory func())) {
	t.Parallel()
	for _, e := range ends() {
		t.Run(e.name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, e.masters)
			step := e.prepare(s)
			s.change(2)
			test(t, s, e, func() {
				step()
				s.cluster.WaitForWorkers(1)
				s.list() // as at the start, so that the next version gets the ids and revisions that the second had
				s.change(3)
			})
		})
	}
}
