package claims

import (
	"context"
	"slices"
)

// Change is something that may add names.
type Change struct {
	Client string   // empty: it does not say
	Claim  string   // id of the claim that it was made under, if its client is another than the holder
	Names  []string // clean paths that it may add, with their parents
	Trees  []string // the same, with all below them; or that it moves
}

func (change *Change) conflicts(c Claim) bool {
	if change.Client == c.Client || change.Claim == c.ID {
		return false
	}
	return slices.ContainsFunc(change.Names, func(p string) bool { return within(p, c.Path) }) ||
		slices.ContainsFunc(change.Trees, func(p string) bool { return within(p, c.Path) || within(c.Path, p) })
}

// Admit returns when no claim of another client is in the way of a change. None is given until done is called. The caller must hold
// no lock that the holder's changes need.
func (t *Table) Admit(ctx context.Context, change Change) (done func(), err error) {
	t.mu.Lock()
	t.changes[&change] = true
	ends := t.recallLocked(change)
	t.mu.Unlock()
	done = func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.changes, &change)
	}
	for _, ended := range ends {
		select {
		case <-ended:
		case <-ctx.Done():
			done()
			return nil, ctx.Err()
		}
	}
	return done, nil
}

// Recall is for a change that could not wait, such as names that were found in a store.
func (t *Table) Recall(change Change) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.recallLocked(change)
}

func (t *Table) recallLocked(change Change) (ends []chan struct{}) {
	for _, h := range t.held {
		if change.conflicts(h.Claim) {
			h.recall()
			ends = append(ends, h.ended)
		}
	}
	return ends
}
