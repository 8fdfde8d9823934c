package writeback

import (
	"maps"
	"slices"
	"time"

	"goosefs/metastore"
)

func (l *Log) hasConflicts() bool {
	return slices.ContainsFunc(l.Store.Mounts(), func(m metastore.Mount) bool { return l.Store.Parked(m.ID, metastore.Conflict) > 0 })
}

// blockedRemovals are the removals that wait for another record. A later write can let one pass a conflict, with no change of that record.
type blockedRemovals struct {
	seqs     map[uint64]bool
	outdated bool // the log has changed since they were examined
	examined time.Time
}

const reconsiderEvery = 2 * time.Second

// reconsiderRemovalsLocked has blocked removals examined again, at a bounded rate, while conflicts are parked.
func (l *Log) reconsiderRemovalsLocked(now time.Time, changed bool) {
	b := &l.mu.removals
	b.outdated = b.outdated || changed
	if len(b.seqs) == 0 || !b.outdated || now.Sub(b.examined) < reconsiderEvery || !l.hasConflicts() {
		return
	}
	b.outdated, b.examined = false, now
	l.mu.again = slices.AppendSeq(l.mu.again, maps.Keys(b.seqs))
}

// anyUnderWay reports whether one of some changes is running or about to, and has not failed.
func (l *Log) anyUnderWay(all []*pending) bool {
	return slices.ContainsFunc(all, func(p *pending) bool {
		if p.Park != metastore.NotParked || p.failure != nil || p.earlier != nil {
			return false
		}
		r, blocker := l.Store.Record(p.Seq)
		return r != nil && blocker == 0 && stopped(l.mountOf(r.Mount)) == nil
	})
}
