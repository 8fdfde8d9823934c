package write

import (
	"strings"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// toldOf is what the masters say of a worker.
func toldOf(t testing.TB, f *client.FS, i int) client.Worker {
	t.Helper()
	all, err := f.Workers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, w := range all {
		if w.Host == rolestest.WorkerName(i) {
			return w
		}
	}
	return client.Worker{}
}

// Workers that leave hand on what only they have, one after the other, while their clients write on. The last one cannot.
func TestLeavingWorkers(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Workers: 3, BlockSize: blockSize})
	f := c.Client()
	data := randomBytes(1, 12*blockSize+100)
	put(t, f, "/f", data, client.CreateOptions{Type: client.MustCache})
	for i := range 2 {
		if err := f.Decommission(t.Context(), rolestest.WorkerName(i), false); err != nil {
			t.Fatal(err)
		}
		put(t, c.Client(), "/"+rolestest.WorkerName(i), data, client.CreateOptions{Type: client.MustCache})
		wait.Until(t, "it may be stopped", func() bool { return toldOf(t, f, i).Left })
		c.Workers[i].Drain()
		if used := c.Workers[i].Used(); used > blockSize {
			t.Errorf("worker %d still has %d bytes", i, used)
		}
		c.StopWorker(i)
		for _, path := range []string{"/f", "/" + rolestest.WorkerName(i)} {
			same(t, c.Client(), path, data)
		}
	}
	if err := f.Decommission(t.Context(), rolestest.WorkerName(2), false); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "it says why it cannot leave", func() bool { return strings.Contains(toldOf(t, f, 2).Stuck, "no other worker") })
	if w := toldOf(t, f, 2); w.Left || w.OnlyHere == 0 {
		t.Errorf("it has left: %+v", w)
	}
	if err := f.Decommission(t.Context(), rolestest.WorkerName(2), true); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "it stays", func() bool { return !toldOf(t, f, 2).Leaves })
	put(t, c.Client(), "/again", data, client.CreateOptions{Type: client.MustCache})
}
