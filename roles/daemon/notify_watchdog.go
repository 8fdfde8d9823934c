package daemon

import (
	"context"
	"time"
)

// Watch tells the manager regularly that the process lives, until ctx ends. Before each message it calls alive, which goes
// through what could be stuck: while that does not return, the manager hears nothing, and kills the process in the end.
func (m Manager) Watch(ctx context.Context, alive func()) {
	if m.watchdog == 0 || m.socket == "" {
		return
	}
	tick := time.NewTicker(m.watchdog / 3)
	defer tick.Stop()
	for ctx.Err() == nil {
		alive()
		m.send("WATCHDOG=1")
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}
