package writeback

import (
	"maps"
	"time"

	"goosefs/metastore"
)

// Many files are renamed, changed or removed right after they are written. So a record waits a moment, in which it merges with those
// changes. It is durable meanwhile.
const (
	quietWait = time.Second            // since its own last change. A removal waits for the other removals, to share their requests
	busyWait  = 15 * time.Second       // at most, if the changes go on
	largeWait = 250 * time.Millisecond // in place of quietWait, for a large file
	openWait  = time.Minute            // of a file of which another version follows, and between two versions of one that grows
)

// start decides when a record that has no blocker may start. last is when its file was stored, if that has only grown since. crowded says that
// the masters have little room for more small files.
func start(r *metastore.Record, e *entry, q *queue, w wait, last growth, crowded bool) time.Time {
	large, open := r.Bytes() > mostRelayed, !w.given.IsZero()
	switch {
	case e.failures > 0 || !e.next.IsZero():
		return e.next
	case e.urgent || r.Held != "" || r.Tried || r.Copies || r.Older || !r.IsChange() || r.Kind == metastore.RemoveTree:
		return time.Time{}
	case r.Seq <= q.hurried || !e.began.IsZero():
		return time.Time{}
	case !w.until.IsZero():
		return w.until
	case crowded && !large:
		return time.Time{}
	case last.number != 0 && e.awaited && last.awaited: // or a marker after each line would store each line
		return last.stored.Add(busyWait)
	case last.number != 0 && e.awaited:
		return e.seen.Add(quietWait)
	case open && e.awaited && !large:
		return e.seen.Add(busyWait)
	case open:
		return e.seen.Add(openWait)
	case e.seen.Before(last.stored.Add(openWait)):
		return last.stored.Add(openWait)
	case large:
		return earlier(e.seen.Add(openWait), e.changed.Add(largeWait))
	case r.Kind == metastore.Remove && q.removing:
		return e.seen.Add(busyWait) // or when the removals end: see turn
	case r.Kind == metastore.Mkdir && !e.awaited && q.folders.After(e.changed): // an empty directory may be renamed or removed in its turn
		return earlier(e.seen.Add(busyWait), q.folders.Add(quietWait))
	}
	return earlier(e.seen.Add(busyWait), e.changed.Add(quietWait))
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// growth is a version that has added bytes to the end of a stored file. A bucket rewrites the whole object for each.
type growth struct {
	number           int64 // of the file; 0: the version is no such one
	revision, edited int64 // see [metastore.History]
	stored           time.Time
	awaited          bool // it was stored for a later change
}

// growthOf describes the version of a record.
func (l *Log) growthOf(r *metastore.Record) growth {
	if r.Kind != metastore.Put || !r.Over.Exists() || r.Renamed {
		return growth{}
	}
	n, _, err := l.Store.Get(r.File)
	if err != nil || n.Edited == n.Revision {
		return growth{}
	}
	return growth{number: n.FileNumber(), revision: n.Revision, edited: n.Edited}
}

// lastGrowthLocked is growthOf, with the time of the version before if that was a growth too.
func (l *Log) lastGrowthLocked(r *metastore.Record) growth {
	g := l.growthOf(r)
	if last, found := l.mu.grown[g.number]; found && g.edited <= last.revision {
		return last
	}
	return g
}

// noteGrowth is called when a record has ended. The close of an open file ends its growth, so that does not wait.
func (s *schedule) noteGrowth(g growth, open bool, now time.Time) {
	if g.number == 0 {
		return
	}
	if now.Sub(s.pruned) > openWait {
		maps.DeleteFunc(s.grown, func(_ int64, old growth) bool { return now.Sub(old.stored) > openWait })
		s.pruned = now
	}
	if g.stored = now; !open || g.awaited {
		s.grown[g.number] = g
	}
}
