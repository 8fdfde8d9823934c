package link

import (
	"context"
	"errors"
	"io/fs"
	"sync"
	"time"

	"goosefs/ufs"
)

// PageWait is long enough for one page of a listing under the default limit on silence. Azure works on one for up to 30 s.
const PageWait = pageFactor*defaultSilence + lookupSilence

// pagedContext is canceled by a timer that can be restarted. Its cause is then [context.DeadlineExceeded], and so is its own Err.
type pagedContext struct {
	context.Context
	outer *pagedContext // the nearest among its parents; may be nil
	limit time.Duration
	timer *time.Timer

	mu       sync.Mutex
	deadline time.Time
}

type pagedKey struct{}

// WithPagedTimeout is [context.WithTimeout], but the time begins anew with each page of a listing that arrives. A store may send empty pages
// for minutes, even to the lookup of one name. Derived contexts show the timeout only as their [context.Cause].
func WithPagedTimeout(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	inner, cancel := context.WithCancelCause(ctx)
	c := &pagedContext{Context: inner, outer: pagedOf(ctx), limit: limit, deadline: time.Now().Add(limit)}
	c.timer = time.AfterFunc(limit, func() { cancel(context.DeadlineExceeded) })
	return c, func() {
		cancel(nil)
		c.timer.Stop()
	}
}

func pagedOf(ctx context.Context) *pagedContext {
	c, _ := ctx.Value(pagedKey{}).(*pagedContext)
	return c
}

// Prolong restarts each [WithPagedTimeout] of a context, for at least [PageWait].
func Prolong(ctx context.Context) {
	for c := pagedOf(ctx); c != nil; c = c.outer {
		c.mu.Lock()
		if wait := max(c.limit, PageWait); c.Context.Err() == nil {
			c.deadline = time.Now().Add(wait)
			c.timer.Reset(wait)
		}
		c.mu.Unlock()
	}
}

// explainTimeout corrects the error of a request that has taken a [WithPagedTimeout] for a cancellation.
func explainTimeout(ctx context.Context, err error) error {
	if !errors.Is(err, context.Canceled) || context.Cause(ctx) != context.DeadlineExceeded {
		return err
	}
	if at, ok := errors.AsType[*fs.PathError](err); ok {
		return ufs.Ended(at.Op, at.Path, context.DeadlineExceeded)
	}
	return context.DeadlineExceeded
}

// Deadline implements [context.Context]. It may become later.
func (c *pagedContext) Deadline() (time.Time, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if outer, limited := c.Context.Deadline(); limited && outer.Before(c.deadline) {
		return outer, true
	}
	return c.deadline, true
}

// Err implements [context.Context].
func (c *pagedContext) Err() error {
	err := c.Context.Err()
	if err != nil && context.Cause(c.Context) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return err
}

// Value implements [context.Context].
func (c *pagedContext) Value(key any) any {
	if key == (pagedKey{}) {
		return c
	}
	return c.Context.Value(key)
}
