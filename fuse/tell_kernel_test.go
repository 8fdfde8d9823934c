package fuse

import (
	"testing"
	"testing/synctest"
	"time"
)

// Other hosts do not wait long for a kernel that cannot be told. Until it has been, no name that it believes is trusted.
func TestSettleGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newInvalidator(&view{Mounted: &Mounted{}})
		free := make(chan struct{})
		go f.nodes.run(t.Context(), func(batch) { <-free })
		f.nodes.add(batch{nodes: []uint64{2}})
		began := time.Now()
		if f.Settle(t.Context()); time.Since(began) != settleWait {
			t.Errorf("it has waited for %v", time.Since(began))
		}
		if time.Sleep(time.Hour); !f.expiries.doubted() {
			t.Error("names are trusted before the kernel has been told")
		}
		close(free)
		if synctest.Wait(); !f.expiries.doubted() {
			t.Error("a request that is on its way is trusted")
		}
		if time.Sleep(walkWithin); f.expiries.doubted() {
			t.Error("names are never trusted again")
		}
	})
}
