package ufs

import (
	"context"
	"time"
)

// Sleep waits for a time, or until the context ends. It reports whether the context has not ended.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		timer := time.NewTimer(d)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}
