package write

import (
	"context"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// handOver is the beginning of a worker's stop. It returns a channel for the result, and one that is closed when the worker waits.
func handOver(ctx context.Context, c *rolestest.Cluster, i int, patience time.Duration) (<-chan error, <-chan struct{}) {
	ended, waits, w := make(chan error, 1), make(chan struct{}), c.Workers[i]
	tell := sync.OnceFunc(func() { close(waits) })
	go func() {
		ended <- w.HandOver(ctx, patience, func(left string) {
			if strings.Contains(left, "are pending") {
				tell()
			}
		})
	}()
	return ended, waits
}

func withPending(t *testing.T, workers int) (c *rolestest.Cluster, heal func(), data []byte) {
	c, sick := startMoody(t, rolestest.Options{Masters: 1, Workers: workers, BlockSize: blockSize})
	sick.Store(true)
	data = randomBytes(1, 12*blockSize+100)
	put(t, c.Client(), "/f", data, client.CreateOptions{Type: client.AsyncThrough})
	return c, func() { sick.Store(false) }, data
}

func TestStoppingWorkerHandsOver(t *testing.T) {
	t.Parallel()
	c, heal, data := withPending(t, 2)
	put(t, c.Client(), "/cached", data, client.CreateOptions{Type: client.MustCache})
	if ended, _ := handOver(t.Context(), c, 0, time.Hour); <-ended != nil {
		t.Fatal("it gave up")
	}
	if c.Workers[0].Drain(); c.Workers[0].Used() < blockSize {
		t.Error("it has emptied its cache, as if it were decommissioned")
	}
	c.StopWorker(0)
	same(t, c.Client(), "/cached", data)
	heal()
	if err := c.Client().Flush(t.Context(), "/", nil); err != nil {
		t.Fatal(err)
	}
	inFolder(t, c, "/f", data)
}

// Workers that stop together cannot count on each other: the file is stored before the last one goes.
func TestStoppingWorkersPersist(t *testing.T) {
	t.Parallel()
	for _, workers := range []int{1, 2} {
		c, heal, data := withPending(t, workers)
		var stopping sync.WaitGroup
		waits := make(chan struct{}, workers)
		for i := range workers {
			ended, waiting := handOver(t.Context(), c, i, time.Hour)
			stopping.Go(func() {
				var err error
				select {
				case err = <-ended:
					c.StopWorker(i)
					waits <- struct{}{}
				case <-waiting:
					waits <- struct{}{}
					err = <-ended
				}
				if err != nil {
					t.Error(err)
				}
			})
		}
		for range workers {
			<-waits
		}
		heal()
		if err := c.Client().Drain(t.Context(), "/", rolestest.Patience, nil); err != nil {
			t.Fatal(err)
		}
		stopping.Wait()
		inFolder(t, c, "/f", data)
	}
}

func TestStoppingWorkerGivesUp(t *testing.T) {
	t.Parallel()
	givesUp := func(t *testing.T, ctx context.Context, c *rolestest.Cluster, patience time.Duration, says string) {
		t.Helper()
		ended, _ := handOver(ctx, c, 0, patience)
		if err := <-ended; err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%v, want %q", err, says)
		}
	}
	t.Run("the store fails", func(t *testing.T) {
		c, heal, data := withPending(t, 1)
		givesUp(t, t.Context(), c, time.Second, "the changes are stuck")
		c.StopWorker(0)
		c.StartWorker(0)
		heal()
		wait.Until(t, "it is stored after the next start", func() bool { return c.Client().Drain(t.Context(), "/", time.Second, nil) == nil })
		inFolder(t, c, "/f", data)
	})
	t.Run("no master", func(t *testing.T) {
		c, _, _ := withPending(t, 1)
		c.StopMaster(0)
		givesUp(t, t.Context(), c, time.Millisecond, "no master answers")
	})
	t.Run("the time is over", func(t *testing.T) {
		c, _, _ := withPending(t, 1)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		givesUp(t, ctx, c, time.Hour, "the time is over")
	})
	t.Run("nothing is to be persisted", func(t *testing.T) {
		c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, BlockSize: blockSize})
		put(t, c.Client(), "/f", randomBytes(1, blockSize), client.CreateOptions{Type: client.MustCache})
		givesUp(t, t.Context(), c, time.Hour, "not to be persisted")
		if _, err := os.Stat(c.Root + "/f"); err == nil {
			t.Error("it was persisted unasked")
		}
	})
}

func TestIdleWorkerStopsWithoutMasters(t *testing.T) {
	t.Parallel()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	c.StopMaster(0)
	if err := c.Workers[0].HandOver(t.Context(), time.Hour, func(left string) { t.Errorf("it waits: %s", left) }); err != nil {
		t.Error(err)
	}
}

// With a lower minimum, a file has two copies while there are two workers, and is written while there is one.
func TestSpareCopies(t *testing.T) {
	t.Parallel()
	c, sick := startMoody(t, rolestest.Options{Masters: 1, Workers: 2, BlockSize: blockSize})
	sick.Store(true)
	f := c.ClientOn(0, func(o *client.Config) { o.DurableCopies, o.DurableCopiesMin = 2, 1 })
	data := randomBytes(1, 5*blockSize+100)
	written := func(path string, want int) {
		t.Helper()
		putDraft(t, f, client.AsyncThrough, path, data)
		for i, n := range holders(t, f, path) {
			if n != want {
				t.Errorf("block %d of %s is on %d workers, want %d", i, path, n, want)
			}
		}
	}
	written("/two", 2)
	c.StopWorker(1)
	c.WaitForWorkers(1)
	written("/one", 1)
	same(t, c.Client(), "/two", data)
}
