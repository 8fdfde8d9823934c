package sessions

import (
	"context"
	"time"

	"goosefs/internal/filelock"
)

// wait is a call in which a process waits for a lock by fcntl. A mount repeats such calls, so a cycle that closes between two of them is
// found by the next.
type wait struct {
	ctx  context.Context // ends if the process is interrupted
	file string
	want filelock.Lock
}

// BeginWait notes that the owner of a request waits for it, until end is called. If that would close a cycle of owners that wait for each
// other, it notes nothing and reports a deadlock. So only one owner of the cycle hears of it.
func (l *LockTable) BeginWait(ctx context.Context, r LockRequest, now time.Time) (end func(), deadlock bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	w := &wait{ctx, r.File, r.Lock}
	if l.closesCycleLocked(w, now) {
		return nil, true
	}
	l.waits[w] = true
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.waits, w)
	}, false
}

func (l *LockTable) closesCycleLocked(first *wait, now time.Time) bool {
	unvisited := map[filelock.Owner][]*wait{}
	for w := range l.waits {
		if w.ctx.Err() == nil {
			unvisited[w.want.Owner] = append(unvisited[w.want.Owner], w)
		}
	}
	for next := []*wait{first}; len(next) > 0; next = next[1:] {
		_, blocking := l.conflictsLocked(next[0].file, next[0].want, now)
		for _, held := range blocking {
			if held.Owner == first.want.Owner {
				return true
			}
			next = append(next, unvisited[held.Owner]...)
			delete(unvisited, held.Owner)
		}
	}
	return false
}
