// Package retry waits for a time or for the end of a context.
package retry

import (
	"context"
	"time"
)

// For returns after d, or false when ctx ends first.
func For(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
