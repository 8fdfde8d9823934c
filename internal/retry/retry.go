// Package retry has the pauses of loops that try again: a sleep that ends with its context, and an exponential backoff.
package retry

import (
	"context"
	"time"
)

// Sleep waits for d and returns true. It returns false as soon as ctx ends.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// Backoff is a series of pauses that begins with First and doubles up to Most. It adds no jitter, and is not safe for concurrent use.
type Backoff struct {
	First, Most time.Duration

	last time.Duration // zero before the first pause
}

// Next returns the next pause of the series.
func (b *Backoff) Next() time.Duration {
	if b.last == 0 {
		b.last = b.First
	} else {
		b.last = min(2*b.last, b.Most)
	}
	return b.last
}

// Wait sleeps for the next pause. It returns false if ctx ends first.
func (b *Backoff) Wait(ctx context.Context) bool { return Sleep(ctx, b.Next()) }

// Reset begins the series again.
func (b *Backoff) Reset() { b.last = 0 }
