package fuse

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// A fence may pass before its lock is answered, with any number of other mounts' fences behind it.
func TestFenceThatPassedLongAgo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		name := func(n int) string { return fmt.Sprintf("%sfence/%x", fenceMark, n) }
		var f fences
		var pushing trust
		pushing.since.Store(1)
		const last = 3 * mostPast
		for n := 1; n <= last; n++ {
			f.pass([]string{name(n)})
		}
		for n, passed := range map[int]bool{1: true, 15: true, mostPast: true, 2 * mostPast: true, last: true, last + 1: false} {
			ctx, stop := context.WithTimeout(t.Context(), time.Minute)
			if f.await(ctx, name(n), &pushing); passed != (ctx.Err() == nil) {
				t.Errorf("fence %d: passed is %v, but the wait ends with %v", n, passed, ctx.Err())
			}
			stop()
		}
	})
}
