package writeback

import (
	"maps"
	"slices"
	"time"

	"goosefs/metastore"
)

// allowOvertaking raises the format once a conflict is parked, so that the changes that do not depend on it go on. Until all masters know
// that format, they wait. A cluster without conflicts keeps the format that older versions can read.
func (l *Log) allowOvertaking() {
	hasConflict := func(m metastore.Mount) bool { return l.Store.Parked(m.ID, metastore.Conflict) > 0 }
	for l.RaiseFormat != nil && l.Store.Format() < metastore.OvertakeFormat {
		select {
		case <-time.After(l.Every):
		case <-l.ctx.Done():
			return
		}
		if slices.ContainsFunc(l.Store.Mounts(), hasConflict) {
			_ = l.RaiseFormat(l.ctx, metastore.OvertakeFormat) // it is tried again
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.again = slices.AppendSeq(l.mu.again, maps.Keys(l.mu.blocked))
	l.wake()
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
