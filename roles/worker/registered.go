package worker

import (
	"context"
	"slices"
	"time"

	"goosefs/ufs"
)

// registeredPoll is the time between two looks at the streams to the masters.
const registeredPoll = 50 * time.Millisecond

// AwaitRegistration returns when a master has taken in what this worker holds. It fails when ctx ends.
func (w *Worker) AwaitRegistration(ctx context.Context) error {
	for !slices.ContainsFunc(w.reports.masters(), (*masterAcks).isConnected) {
		if !ufs.Sleep(ctx, registeredPoll) {
			return ctx.Err()
		}
	}
	return nil
}

// isConnected says whether the master knows this worker and what it holds.
func (a *masterAcks) isConnected() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.connected
}

// Alive goes through the cache, and returns unless it is stuck.
func (w *Worker) Alive() { w.Used() }
