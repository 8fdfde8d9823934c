package link

import (
	"context"
	"time"
)

// caller is what a context says of the requests that are made with it.
type caller struct {
	Patience
	priority Priority
	ticket   *Ticket // its priority goes before
	call     *call   // whose attempt this is
}

type callerKey struct{}

func callerOf(ctx context.Context) caller {
	c, _ := ctx.Value(callerKey{}).(caller)
	return c
}

func (c caller) into(ctx context.Context) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// WithPatience returns a context whose calls wait as p says.
func WithPatience(ctx context.Context, p Patience) context.Context {
	c := callerOf(ctx)
	c.Patience, c.call = p, nil
	return c.into(ctx)
}

// PatienceOf returns what [WithPatience] has set.
func PatienceOf(ctx context.Context) Patience { return callerOf(ctx).Patience }

// WithPriority returns a context whose requests have a priority. The default is [Demand].
func WithPriority(ctx context.Context, p Priority) context.Context {
	c := callerOf(ctx)
	c.priority = p
	return c.into(ctx)
}

// WithDefaultTimeout is [WithPagedTimeout], unless the caller's [Patience] has a deadline, or its requests wait behind all others.
func WithDefaultTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	if c := callerOf(ctx); c.Deadline > 0 || c.priority == Bulk {
		return context.WithCancel(ctx)
	}
	return WithPagedTimeout(ctx, d)
}

// PriorityOf returns what [WithPriority] has set.
func PriorityOf(ctx context.Context) Priority { return callerOf(ctx).priority }
