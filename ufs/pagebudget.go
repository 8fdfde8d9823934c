package ufs

import (
	"context"
	"math"
	"sync/atomic"
)

// FORMERLY Package pagebudget limits how many pages several listings together request before their readers want them.

// PageBudget counts the pages that listings hold ahead of their readers. A nil Budget has no limit.
type PageBudget struct {
	most int
	held atomic.Int64
}

// NewPageBudget returns a budget of so many pages.
func NewPageBudget(most int) *PageBudget { return &PageBudget{most: most} }

// Add counts further pages, or fewer, and returns for how many there is room.
func (b *PageBudget) Add(pages int) (room int) {
	if b == nil {
		return math.MaxInt
	}
	return b.most - int(b.held.Add(int64(pages)))
}

// Held returns the count.
func (b *PageBudget) Held() int { return int(b.held.Load()) }

type key struct{}

// WithPageBudget returns a context whose listings share a budget.
func WithPageBudget(ctx context.Context, b *PageBudget) context.Context {
	return context.WithValue(ctx, key{}, b)
}

// PageBudgetOf returns the budget of a context, or nil.
func PageBudgetOf(ctx context.Context) *PageBudget {
	b, _ := ctx.Value(key{}).(*PageBudget)
	return b
}
