package object

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"goosefs/ufs/object/store"
	"goosefs/ufs/uploads"
)

// While the link starts no request, few files are read, and one that a program waits for does not queue behind the others.
func TestOutboxReadsLittleAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, window := newOutbox(), make(chan struct{})
		var read atomic.Int64
		var all sync.WaitGroup
		send := func(ctx context.Context) {
			all.Go(func() {
				count := func([]byte) error { read.Add(1); return nil }
				if err := o.readAndSend(ctx, readyBytes/4, count, true, func(store.Payload) error { <-window; return nil }); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		for range 6 {
			send(t.Context())
		}
		if send(uploads.Awaited(t.Context())); read.Load() != 5 {
			t.Errorf("%d files were read, want 4 and the awaited one", read.Load())
		}
		close(window)
		if all.Wait(); read.Load() != 7 {
			t.Errorf("%d of 7 files were read", read.Load())
		}
	})
}
