package fuse

import (
	"context"
	"fmt"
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

// A fence may pass before its lock is answered, with any number of other mounts' fences behind it.
func TestFenceThatPassedLongAgo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		name := func(n int) string { return fmt.Sprintf("%sfence/%x", fenceMark, n) }
		var f fences
		var pushing trust
		pushing.since.Store(1)
		const last = 3 * mostPast
		for n := 1; n <= last; n++ {
			f.pass([]string{name(n)}, 1)
		}
		for n, passed := range map[int]bool{1: true, 15: true, mostPast: true, 2 * mostPast: true, last: true, last + 1: false} {
			ctx, stop := context.WithTimeout(t.Context(), time.Minute)
			if f.await(ctx, name(n), 1, &pushing); passed != (ctx.Err() == nil) {
				t.Errorf("fence %d: passed is %v, but the wait ends with %v", n, passed, ctx.Err())
			}
			stop()
		}
	})
}

// A mount outlives its cluster, and the restored one begins with low numbers again.
func TestFencesOfARestoredCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		name := func(n int) string { return fmt.Sprintf("%sfence/%x", fenceMark, n) }
		var f fences
		var pushing trust
		for n := 1; n <= 2*mostPast; n++ {
			f.pass([]string{name(n)}, 1)
		}
		pushing.since.Store(2)
		passes := func(n int, since uint64) bool {
			ctx, stop := context.WithTimeout(t.Context(), time.Minute)
			defer stop()
			f.await(ctx, name(n), since, &pushing)
			return ctx.Err() == nil
		}
		if passes(1, 2) || passes(2*mostPast, 2) {
			t.Error("a fence of the old cluster ends the wait")
		}
		if f.pass([]string{name(1)}, 2); !passes(1, 2) || passes(2, 2) {
			t.Error("not only the fence that has come ends a wait")
		}
		if !passes(3, 1) {
			t.Error("a fence of the broken stream is awaited for ever")
		}
	})
}

// A directory that waits holds up no other, and none of its names is left out.
func TestExpiries(t *testing.T) {
	free, told := make(chan struct{}), make(chan string, 3)
	x := newExpiries(func(dir uint64, name string) {
		if dir == 1 {
			<-free
		}
		told <- name
	})
	x.add(1, "a")
	x.add(2, "b")
	x.add(1, "c")
	if name := <-told; name != "b" {
		t.Fatalf("%s came first", name)
	}
	waiting, stop := context.WithTimeout(t.Context(), 4*blockedAfter)
	defer stop()
	if x.await(waiting, nil); waiting.Err() == nil {
		t.Error("it has not waited")
	}
	time.AfterFunc(blockedAfter, func() { close(free) })
	if x.await(t.Context(), nil); len(told) != 2 {
		t.Errorf("%d of 2 names are told", len(told))
	}
	if x.running.Wait(); len(x.dirs) > 0 {
		t.Error("work is left")
	}
}

func TestOtherHostsWaitForAListing(t *testing.T) {
	m := &view{handles: &handles{}, changes: &changes{}}
	m.handles.addDir(&dirHandle{n: m.dir(7)})
	if m.skipsLocked(7) || !m.skipsLocked(8) {
		t.Error("they do not wait for a directory that is open, or wait for another one")
	}
	m.changes.underWay.Add(1)
	if !m.skipsLocked(7) {
		t.Error("they wait for a change that may wait for them")
	}
}

// The answer that a notification waits for may need another notification.
func TestHushHoldsNothingUpWhileItWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &Mounted{notifier: &notifier{}}
		busy := &m.notifier.busy
		free := func() bool {
			ok := busy.TryRLock()
			if ok {
				busy.RUnlock()
			}
			return ok
		}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		busy.RLock()
		hushed := make(chan struct{})
		go func() {
			defer close(hushed)
			m.Hush(ctx)
		}()
		if synctest.Wait(); !free() {
			t.Error("a second notification waits for the first")
		}
		busy.RUnlock()
		if <-hushed; free() {
			t.Error("a notification can begin after Hush")
		}
		stop()
		if synctest.Wait(); !free() {
			t.Error("notifications wait after the end of the context")
		}
	})
}
