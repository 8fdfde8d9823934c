package write

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/roles/master"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

func succeeds(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// ends waits until a master ends by itself, and returns why.
func ends(t *testing.T, c *rolestest.Cluster, i int) error {
	t.Helper()
	wait.Until(t, rolestest.MasterName(i)+" ends", func() bool { return c.Masters[i].Err() != nil })
	err := c.Masters[i].Err()
	c.StopMaster(i)
	return err
}

// restarts does what the process of a master does.
func restarts(t *testing.T, c *rolestest.Cluster, i int) {
	t.Helper()
	if err := ends(t, c, i); !errors.Is(err, master.ErrRestart) {
		t.Fatalf("%s ends with %v", rolestest.MasterName(i), err)
	}
	c.StartMaster(i)
}

// stopCurrent stops a master that has all changes so far.
func stopCurrent(t *testing.T, c *rolestest.Cluster, i int) {
	t.Helper()
	f := c.Client()
	leader, err := f.ClusterOf(t.Context(), c.Addresses()[c.Leader()])
	succeeds(t, err)
	wait.Until(t, "it has all changes", func() bool {
		s, err := f.ClusterOf(t.Context(), c.Addresses()[i])
		return err == nil && s.Applied >= leader.Applied
	})
	c.StopMaster(i)
}

func startEmpty(t *testing.T, c *rolestest.Cluster, masters ...int) {
	t.Helper()
	for _, i := range masters {
		succeeds(t, os.RemoveAll(filepath.Join(c.Dir(), rolestest.MasterName(i))))
		c.StartMaster(i)
	}
}

// recovers has the cluster recovered, and returns the survivor.
func recovers(t *testing.T, c *rolestest.Cluster, force bool) int {
	t.Helper()
	f := c.Client()
	var begun client.Recovery
	wait.Until(t, "the recovery begins", func() bool {
		plan, err := f.PlanRecovery(t.Context())
		if err == nil {
			begun, err = f.Recover(t.Context(), plan.Survivor, force)
		}
		return err == nil
	})
	survivor := slices.Index(c.Addresses(), begun.Survivor)
	restarts(t, c, survivor)
	if s, err := f.ClusterOf(t.Context(), c.Addresses()[c.Leader()]); err != nil || !s.Recovered.Equal(begun.Began) {
		t.Fatalf("recovered at %v, not %v: %v", s.Recovered, begun.Began, err)
	}
	return survivor
}

// Two masters come back with empty folders. Files that only the cache has survive, and pending ones are stored.
func TestRecoverKeepsPendingFiles(t *testing.T) {
	t.Parallel()
	c, sick := startMoody(t, rolestest.Options{Workers: 1, BlockSize: blockSize})
	f, ctx, data := c.Client(), t.Context(), randomBytes(1, 2*blockSize+5)
	_, err := f.PlanRecovery(ctx)
	wants(t, err, syscall.EALREADY, "no recovery")
	_, err = f.Recover(ctx, c.Addresses()[1], true)
	wants(t, err, syscall.EALREADY, "no recovery")
	sick.Store(true)
	put(t, f, "/cached", data, client.CreateOptions{Type: client.MustCache})
	put(t, f, "/pending", data, client.CreateOptions{Type: client.AsyncThrough})
	stopCurrent(t, c, 1)
	c.StopMaster(0)
	c.StopMaster(2)
	_, err = f.PlanRecovery(ctx)
	wants(t, err, syscall.EHOSTUNREACH, "no master with a journal answers")

	c.StartMaster(1)
	startEmpty(t, c, 0)
	wait.Until(t, "a silent master holds the recovery up", func() bool {
		_, err := f.Recover(ctx, c.Addresses()[1], false)
		if err == nil {
			t.Fatal("it recovers while a master is silent")
		}
		return errors.Is(err, syscall.EBUSY)
	})
	startEmpty(t, c, 2)
	recovers(t, c, false)
	c.WaitForVotes()
	c.WaitForWorkers(1)
	same(t, f, "/cached", data)

	c.StopMaster(1) // the new members have it all
	sick.Store(false)
	wait.Until(t, "the pending file is stored", func() bool { return stat(t, f, "/pending").Persistence == "PERSISTED" })
	inFolder(t, c, "/pending", data)
	same(t, c.Client(), "/cached", data)
}

// Two masters come back with empty folders while the third is down, and found a cluster. The worker joins that, and loses no pending file.
func TestRecoverAfterAClusterWasFoundedByMistake(t *testing.T) {
	t.Parallel()
	c, sick := startMoody(t, rolestest.Options{Workers: 1, BlockSize: blockSize})
	data := randomBytes(1, 2*blockSize+5)
	sick.Store(true)
	put(t, c.Client(), "/pending", data, client.CreateOptions{Type: client.AsyncThrough})
	stopCurrent(t, c, 1)
	c.StopMaster(0)
	c.StopMaster(2)
	startEmpty(t, c, 0, 2)
	c.WaitForWorkers(1)
	put(t, c.Client(), "/mistake", randomBytes(2, 2*blockSize+5), client.CreateOptions{Type: client.MustCache})

	c.StopMaster(0)
	c.StopMaster(2)
	c.StartMaster(1)
	startEmpty(t, c, 0, 2)
	recovers(t, c, false)
	c.WaitForVotes()
	c.WaitForWorkers(1)
	f := c.Client()
	same(t, f, "/pending", data)
	sick.Store(false)
	wait.Until(t, "the pending file is stored", func() bool { return stat(t, f, "/pending").Persistence == "PERSISTED" })
	inFolder(t, c, "/pending", data)
}

// The survivor lacks the end of the journal. The store has followed that end, and a client holds ids of it.
func TestRecoverWithLostTail(t *testing.T) {
	t.Parallel()
	c, sick := startMoody(t, rolestest.Options{Workers: 1, BlockSize: blockSize})
	f, ctx := c.ClientOn(0, func(o *client.Config) { o.Writes = client.AsyncThrough }), t.Context()
	first, second := randomBytes(1, blockSize), randomBytes(2, blockSize)
	write := func(path string, data []byte) {
		put(t, f, path, data, client.CreateOptions{Recursive: true, Type: client.AsyncThrough})
	}
	list := func(f *client.FS) (names []string) {
		for info, err := range f.List(ctx, "/", client.StatOptions{}) {
			succeeds(t, err)
			names = append(names, info.Name)
		}
		return names
	}
	write("/staging/f", first)
	write("/old", first)
	succeeds(t, f.Drain(ctx, "/", rolestest.Patience, nil))
	list(f)
	sick.Store(true)
	write("/big", first) // the others wait for it
	succeeds(t, f.Rename(ctx, "/staging", "/v1"), f.Remove(ctx, "/old", client.RemoveOptions{}))
	stopCurrent(t, c, 1)

	sick.Store(false)
	wait.Until(t, "the store follows", func() bool { return f.Drain(ctx, "/", rolestest.Patience, nil) == nil })
	write("/staging/f", second)
	write("/old", first)
	write("/tail", second)
	succeeds(t, f.Drain(ctx, "/", rolestest.Patience, nil))
	held, err := f.Reserve(ctx)
	succeeds(t, err)
	c.StopMaster(0)
	c.StopMaster(2)

	c.StartMaster(1)
	recovers(t, c, true)
	c.WaitForWorkers(1)
	other := c.Client()
	if names := list(other); !slices.Contains(names, "tail") {
		t.Errorf("what the lost tail has stored is not listed: %v", names)
	}
	same(t, other, "/tail", second)
	put(t, other, "/new", first, client.CreateOptions{Type: client.CacheThrough})
	fresh, err := other.Reserve(ctx)
	succeeds(t, err)
	if lowest := min(stat(t, other, "/new").ID, stat(t, other, "/tail").ID, fresh.ID); lowest <= held.ID+1024<<24 {
		t.Errorf("id %x is given out, and the lost tail has reserved %x", lowest, held.ID)
	}
	held.Length = 4
	_, err = f.Publish(ctx, client.Publication{Path: "/held", Written: held, Content: []byte("held")})
	succeeds(t, err)
	same(t, other, "/held", []byte("held"))

	var parked []string
	wait.Until(t, "all is parked but /held, which follows the move of its client", func() bool {
		b, err := other.Backlog(ctx, "/", 10)
		parked = nil
		for _, change := range b.Changes {
			if change.Parked == "restored" {
				parked = append(parked, change.Kind+" "+change.Path)
			}
		}
		return err == nil && b.Total().Changes == b.Total().Parked+1
	})
	if slices.Sort(parked); !slices.Equal(parked, []string{"move /v1", "remove /old"}) {
		t.Errorf("parked: %v", parked)
	}
	_, _, err = other.Resolve(ctx, "/", client.KeepStore)
	succeeds(t, err)
	for path, data := range map[string][]byte{"/staging/f": second, "/v1/f": first, "/old": first, "/big": first, "/tail": second} {
		inFolder(t, c, path, data)
		same(t, other, path, data)
	}
}

// loseTwo recovers from master 1. The others are stopped, and have a directory that it lacks.
func loseTwo(t *testing.T) *rolestest.Cluster {
	c := rolestest.Start(t, rolestest.Options{Workers: 1, BlockSize: blockSize, NoRoot: true})
	stopCurrent(t, c, 1)
	succeeds(t, c.Client().Mkdir(t.Context(), "/lost", client.MkdirOptions{}))
	c.StopMaster(0)
	c.StopMaster(2)
	c.StartMaster(1)
	recovers(t, c, true)
	c.WaitForWorkers(1)
	put(t, c.Client(), "/new", randomBytes(1, blockSize), client.CreateOptions{Type: client.MustCache})
	return c
}

// Both old members come back with their journals: a majority of the old cluster.
func TestRecoverFencesOldMembers(t *testing.T) {
	t.Parallel()
	c := loseTwo(t)
	c.StartMaster(0)
	c.StartMaster(2)
	for _, i := range []int{0, 2} {
		restarts(t, c, i)
		if err := ends(t, c, i); !strings.Contains(err.Error(), "recovered without it") || !strings.Contains(err.Error(), "journal rejoin") {
			t.Errorf("%s ends with %v", rolestest.MasterName(i), err)
		}
		if journals, _ := filepath.Glob(filepath.Join(c.Dir(), rolestest.MasterName(i), "journal", "log-*")); len(journals) == 0 {
			t.Error("a journal with lost changes is deleted")
		}
	}
	startEmpty(t, c, 0, 2)
	c.WaitForVotes()
	gone(t, c.Client(), "/lost")
	same(t, c.Client(), "/new", randomBytes(1, blockSize))
}

// The old members cannot reach the survivor. A worker tells them, and they remember it.
func TestRecoverFencesThroughWorkers(t *testing.T) {
	t.Parallel()
	c := loseTwo(t)
	c.StopMaster(1)
	for _, i := range []int{0, 2} {
		c.StartMaster(i)
	}
	for _, i := range []int{0, 2} {
		restarts(t, c, i)
		if err := c.Masters[i].Ready(t.Context()); err == nil || !strings.Contains(err.Error(), "fenced") {
			t.Errorf("%s: %v", rolestest.MasterName(i), err)
		}
		if _, err := c.Client().ClusterOf(t.Context(), c.Addresses()[i]); err == nil {
			t.Errorf("%s answers clients", rolestest.MasterName(i))
		}
	}
	c.StartMaster(1)
	c.WaitForWorkers(1)
	same(t, c.Client(), "/new", randomBytes(1, blockSize))
}

// Two of five survive. The newer journal counts, and the other master joins again by itself.
func TestRecoverFromNewestJournal(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 5, Workers: 1, NoRoot: true})
	f := c.Client()
	stopCurrent(t, c, 0)
	succeeds(t, f.Mkdir(t.Context(), "/late", client.MkdirOptions{}))
	stopCurrent(t, c, 3)
	for _, i := range []int{1, 2, 4} {
		c.StopMaster(i)
	}
	c.StartMaster(0)
	c.StartMaster(3)
	startEmpty(t, c, 1, 2, 4)
	wait.Until(t, "the older journal is refused", func() bool {
		_, err := f.Recover(t.Context(), c.Addresses()[0], false)
		return errors.Is(err, syscall.ESTALE)
	})
	if survivor := recovers(t, c, false); survivor != 3 {
		t.Fatalf("recovered from master %d", survivor)
	}
	restarts(t, c, 0)
	c.WaitForVotes()
	stat(t, f, "/late")
}
