package link

import (
	"context"
	"math"

	"golang.org/x/sync/errgroup"
)

// Group returns a group for many independent calls, and their context. They yield to all other requests. The group runs as many
// goroutines as the link can keep busy, and the window decides how many of those have a request in flight.
func (l *Link) Group(ctx context.Context) (*errgroup.Group, context.Context) {
	n := min(MaxRequests, positiveOr(l.options.Connections, MaxRequests), positiveOr(int(math.Ceil(min(l.options.Requests, MaxRequests))), MaxRequests))
	group, ctx := errgroup.WithContext(WithPriority(ctx, Bulk))
	group.SetLimit(n)
	return group, ctx
}
