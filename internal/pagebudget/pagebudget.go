// Package pagebudget limits how many pages several listings together request before their readers want them.
package pagebudget

import (
	"context"
	"math"
	"sync/atomic"
)

// Budget counts the pages that listings hold ahead of their readers. A nil Budget has no limit.
type Budget struct {
	most int
	held atomic.Int64
}

// New returns a budget of so many pages.
func New(most int) *Budget { return &Budget{most: most} }

// Add counts further pages, or fewer, and returns for how many there is room.
func (b *Budget) Add(pages int) (room int) {
	if b == nil {
		return math.MaxInt
	}
	return b.most - int(b.held.Add(int64(pages)))
}

// Held returns the count.
func (b *Budget) Held() int { return int(b.held.Load()) }

type key struct{}

// With returns a context whose listings share a budget.
func With(ctx context.Context, b *Budget) context.Context { return context.WithValue(ctx, key{}, b) }

// Of returns the budget of a context, or nil.
func Of(ctx context.Context) *Budget {
	b, _ := ctx.Value(key{}).(*Budget)
	return b
}
