package object

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// The directories of a tree are described at once.
func TestConcurrentProbesKeepTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var budget probeBudget
		probes := func(found bool) int64 {
			var ran atomic.Int64
			var all sync.WaitGroup
			for range 100 {
				all.Go(func() {
					budget.spend(t.Context(), func() bool {
						ran.Add(1)
						time.Sleep(time.Millisecond)
						return found
					})
				})
			}
			all.Wait()
			return ran.Load()
		}
		if useful, vain, later := probes(true), probes(false), probes(true); useful != 100 || vain != vainProbes || later != 0 {
			t.Errorf("%d useful probes, then %d in vain, then %d more", useful, vain, later)
		}
		time.Sleep(probePeriod)
		if n := probes(false); n != vainProbes {
			t.Errorf("%d probes in the next period", n)
		}
	})
}
