package raftlog

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestBackgroundWorkWaitsOnlyBesideForegroundWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q PiggybackQueue[string]
		hurry, taken := make(chan struct{}), make(chan bool, 1)
		background := AllowPiggyback(t.Context(), time.Second, hurry)
		waits := func(item string) bool {
			go func() { taken <- q.Wait(background, item) }()
			synctest.Wait()
			return len(taken) == 0
		}
		if waits("alone") || <-taken {
			t.Fatal("an item waits though there is no foreground work")
		}
		if q.Wait(t.Context(), "foreground") || !waits("rider") || !slices.Equal(q.Take(), []string{"rider"}) || !<-taken {
			t.Fatal("the next write does not take the item")
		}
		if !waits("hurried") {
			t.Fatal("the item does not wait")
		}
		if hurry <- (struct{}{}); <-taken {
			t.Error("a hurried item counts as taken")
		}
		if !waits("late") || <-taken || len(q.Take()) > 0 {
			t.Error("an item is not given back after its allowance")
		}
	})
}
