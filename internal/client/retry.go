package client

import (
	"context"
	"math/rand/v2"
	"time"
)

// retry says how long a call goes on looking for a leader. An election takes a second or two, so it is worth the
// wait; where nobody listens at any address there is less to hope for.
type retry struct {
	began, end   time.Time
	refusedFor   time.Duration
	refusedSince time.Time // zero: somebody listened
	pause, most  time.Duration
}

func newRetry(cfg Config) *retry {
	now := time.Now()
	return &retry{began: now, end: now.Add(cfg.RetryFor), refusedFor: cfg.RefusedFor, refusedSince: now, pause: cfg.RetryPause, most: cfg.RetryPauseMax}
}

// wait pauses before the next round. It is false when there is to be none. refused says that in the last one nobody
// listened anywhere.
func (p *retry) wait(ctx context.Context, refused bool) bool {
	next := time.Now().Add(p.pause)
	switch {
	case !refused:
		p.refusedSince = time.Time{}
	case p.refusedSince.IsZero():
		p.refusedSince = time.Now()
	}
	if next.After(p.end) || refused && next.Sub(p.refusedSince) > p.refusedFor {
		return false
	}
	sleep(ctx, p.pause-rand.N(p.pause/2+1)) // not all clients at the same moment
	p.pause = min(2*p.pause, p.most)
	return ctx.Err() == nil
}

// sleep waits, but not beyond ctx.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
