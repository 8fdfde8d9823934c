package raftlog

import (
	"context"
	"slices"
	"sync"
	"time"
)

// FORMERLY Package piggyback lets background work share a write with the next foreground work, so that it causes no sync of its own.

type allowance struct {
	wait  time.Duration
	hurry <-chan struct{}
}

type allowanceKey struct{}

// AllowPiggyback returns the context of background work that may wait so long, or until hurry delivers.
func AllowPiggyback(ctx context.Context, wait time.Duration, hurry <-chan struct{}) context.Context {
	return context.WithValue(ctx, allowanceKey{}, allowance{wait, hurry})
}

// PiggybackQueue holds the items that wait. The zero value is empty.
//
// An item waits only if foreground work has come within its allowance, because then more is likely to follow.
type PiggybackQueue[T any] struct {
	mu         sync.Mutex
	foreground time.Time // when that last came
	waiting    []*rider[T]
}

type rider[T any] struct {
	item  T
	taken chan struct{}
}

// Wait is called before each item is sent. It reports whether [PiggybackQueue.Take] has taken the item instead.
func (q *PiggybackQueue[T]) Wait(ctx context.Context, item T) (taken bool) {
	allowed, background := ctx.Value(allowanceKey{}).(allowance)
	r := q.join(item, background, allowed.wait)
	if r == nil {
		return false
	}
	timer := time.NewTimer(allowed.wait)
	defer timer.Stop()
	select {
	case <-r.taken:
	case <-timer.C:
	case <-allowed.hurry:
	case <-ctx.Done():
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	i := slices.Index(q.waiting, r)
	if i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
	}
	return i < 0
}

// join returns nil if the item is not to wait.
func (q *PiggybackQueue[T]) join(item T, background bool, wait time.Duration) *rider[T] {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !background {
		q.foreground = time.Now()
	}
	if !background || time.Since(q.foreground) > wait {
		return nil
	}
	r := &rider[T]{item, make(chan struct{})}
	q.waiting = append(q.waiting, r)
	return r
}

// Take returns the items that wait, for a write that is about to be made.
func (q *PiggybackQueue[T]) Take() (items []T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, r := range q.waiting {
		items = append(items, r.item)
		close(r.taken)
	}
	q.waiting = nil
	return items
}
