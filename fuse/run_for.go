package fuse

import (
	"context"
	"time"
)

// runFor waits for do, but only so long, and not after ctx has ended. do goes on to its end in any case. It is for work that the kernel may
// hold up until the caller has answered a request.
func runFor(ctx context.Context, wait time.Duration, do func()) {
	ctx, done := context.WithTimeout(ctx, wait)
	go func() {
		defer done()
		do()
	}()
	<-ctx.Done()
}

// runUntil is [runFor] that waits until enough says so. It asks every [blockedAfter], and says whether do has returned.
func runUntil(enough func() bool, do func()) (returned bool) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		do()
	}()
	for waited := false; !waited; waited = enough() {
		select {
		case <-done:
			return true
		case <-time.After(blockedAfter):
		}
	}
	return false
}
