package claims

import (
	"context"
	"slices"

	"goosefs/roles/master/internal/nspath"
)

// Change is something that may add names.
type Change struct {
	Client string   // empty: it does not say
	Claim  string   // id of the claim that it was made under, if its client is another than the holder
	Names  []string // clean paths that it may add, with their parents
	Trees  []string // the same, with all below them; or that it moves

	Announces bool // it announces a file. It waits for no lease, because others wait for it
}

// conflicts reports whether the change may add a name that a claim contains, or move the claim's directory.
func (change *Change) conflicts(c Claim, contains func(path string) bool) bool {
	if change.Client == c.Client || change.Claim != "" && change.Claim == c.ID {
		return false
	}
	return slices.ContainsFunc(change.Names, contains) || slices.ContainsFunc(change.Trees, func(p string) bool { return contains(p) || nspath.Within(c.Path, p) })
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
	if change.Announces {
		return done, nil
	}
	if err := t.recallLeases(ctx, &change); err != nil {
		done()
		return nil, err
	}
	return done, nil
}

func (t *Table) recallLocked(change Change) (ends []chan struct{}) {
	for _, h := range t.held {
		if change.conflicts(h.Claim, h.contains) {
			h.recall()
			ends = append(ends, h.ended)
		}
	}
	return ends
}
