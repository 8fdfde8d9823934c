package sources

import (
	"context"
	"errors"
	"sync"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/sleep"
)

// outagePause is the time between two tries of a lookup that waits for its source.
const outagePause = 200 * time.Millisecond

const (
	failingWait = time.Second // how long a lookup that can do with what is known waits for a source that is failing
	failingFor  = time.Minute // how long a source counts as failing after its last call has failed
)

// outageClock measures for how long a source has been out of reach. Lookups that need the source wait while that is less than the
// limit. All share the clock, so during a long outage they fail at once.
type outageClock struct {
	limit time.Duration

	mu          sync.Mutex
	first, last time.Time // when the first failed call began and the last one ended; zero: the source answers
}

// note records the outcome of a call to the source.
func (c *outageClock) note(began time.Time, failed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !failed {
		c.first, c.last = time.Time{}, time.Time{}
		return
	}
	if began.Sub(c.last) > c.limit+tripFor { // after so long without a call, this may be another outage
		c.first = began
	}
	c.last = time.Now()
}

// failing reports whether the last call has failed, not long ago.
func (c *outageClock) failing() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.last.IsZero() && time.Since(c.last) < failingFor
}

// mark returns err, as a [shortOutageError] if the source has been failing for less than the limit.
func (c *outageClock) mark(err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.first.IsZero() || c.last.Sub(c.first) >= c.limit {
		return err
	}
	return shortOutageError{err}
}

// shortOutageError is the failure of a source that is worth waiting for.
type shortOutageError struct{ error }

func (e shortOutageError) Unwrap() error { return e.error }

// waitOutOutage repeats a lookup while it fails for a short outage, and the caller needs its answer.
func waitOutOutage(ctx context.Context, needed func() bool, lookUp func() error) error {
	for {
		err := lookUp()
		if !errors.As(err, new(shortOutageError)) || !needed() || !sleep.For(ctx, outagePause) {
			return err
		}
	}
}

// Await runs a lookup in the source of a mount. One that is optional is given up soon if the source is failing, so that cached files
// stay fast while it is silent.
func (s *Pool) Await(ctx context.Context, m metastore.Mount, optional bool, lookUp func(context.Context) error) error {
	src := s.Entry(m)
	if !optional || !src.outage.failing() {
		return waitOutOutage(ctx, func() bool { return !optional }, func() error { return lookUp(ctx) })
	}
	brief, cancel := context.WithTimeout(ctx, failingWait)
	defer cancel()
	err := lookUp(brief)
	if err != nil && brief.Err() != nil && ctx.Err() == nil {
		return src.Failure(err)
	}
	return err
}

// Failing reports whether the last call to the source of a mount has failed, not long ago.
func (s *Pool) Failing(m metastore.Mount) bool { return s.Entry(m).outage.failing() }
