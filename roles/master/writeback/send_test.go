package writeback

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/wire/clusterpb"
)

// busyWorkers is worker 1, which writes file 1 and never answers. It counts the maps that it builds.
type busyWorkers struct {
	Workers
	written, uploaders atomic.Int64
}

func (w *busyWorkers) OrderOn(int64, *clusterpb.WorkerOrders) bool { return true }

func (w *busyWorkers) FilesBeingWritten() map[int64]bool {
	w.written.Add(1)
	return map[int64]bool{1: true}
}

func (w *busyWorkers) Live() map[int64]bool {
	w.uploaders.Add(1)
	return map[int64]bool{1: true}
}

func TestWaitingOrdersShareWhatWorkersSay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const orders, rounds = 200, 30
		workers := &busyWorkers{}
		s := newSenders(newStores(t.Context(), Options{Workers: workers, Every: time.Second}))
		ctx, cancel := context.WithTimeout(t.Context(), rounds*s.Every)
		defer cancel()
		var all sync.WaitGroup
		start := func(o *order, givenUp bool) {
			all.Go(func() {
				_, err := s.delegate(ctx, o, &clusterpb.UploadOrder{})
				if errors.Is(err, context.DeadlineExceeded) == givenUp {
					t.Errorf("the order for file %d on worker %d ends with: %v", o.file, o.worker, err)
				}
			})
		}
		start(&order{worker: 2, file: 1}, true)
		start(&order{worker: 1, file: 2}, true)
		for range orders {
			start(&order{worker: 1, file: 1}, false)
			time.Sleep(s.Every / orders)
		}
		all.Wait()
		if written, uploaders := workers.written.Load(), workers.uploaders.Load(); max(written, uploaders) > 2*rounds {
			t.Errorf("in %d rounds, the files were listed %d times, and the workers %d times", rounds, written, uploaders)
		}
	})
}
