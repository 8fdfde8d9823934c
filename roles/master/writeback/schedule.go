package writeback

import (
	"maps"
	"slices"
	"syscall"
	"time"

	"goosefs/metastore"
)

const (
	mostPause     = time.Minute     // between two tries of a record
	refilledPause = time.Hour       // before an upload is filled again that the store has refused at its end
	failsToRest   = 8               // in a row, after which a whole mount rests
	mostRest      = 5 * time.Second // of a mount
	tickLength    = 50 * time.Millisecond
)

// schedule is what the leader knows of the records besides the log. A record is in one place: with a blocker, asleep, in a lane,
// running, or parked. Only events move it, so it costs the same however many others wait.
type schedule struct {
	entries   map[uint64]*entry
	blocked   map[uint64][]uint64 // by the record that they wait for
	sleeping  map[int64][]uint64  // by the tick at which they are looked at
	held      map[uint64]bool     // that have a blocker
	mounts    map[int64]*queue
	waits     map[int64]wait      // by file
	bases     map[int64]time.Time // by file number: until when, see [Log.AwaitPatch]
	grown     map[int64]growth    // by file number
	pruned    time.Time           // when old ones were last taken out of grown
	again     []uint64            // to be looked at
	inherited uint64              // the last record that another leader may have tried
	removals  blockedRemovals
	clock     uint64 // counts events, to tell which came first
}

// wait is how long a put waits because its writer said so.
type wait struct {
	until time.Time // not before; zero: it is open, and waits for its next version
	given time.Time
}

// entry is about one record.
type entry struct {
	seen    time.Time
	changed time.Time // when it was seen or merged, or its file was closed
	growth  growth    // of its running try
	born    uint64    // by the clock
	blocker uint64    // with which it is listed
	tick    int64     // at which it is listed as asleep
	queued  bool
	urgent  bool
	awaited bool  // a later record has had to wait for it
	backlog int64 // bytes of the large files that wait for it, up to about [backlogLimit]
	try     *try  // that runs
	aside   bool  // somebody decides about it: no try starts
	unsure  bool  // a try may have had its effect
	caching bool  // it waits for workers to cache an open file
	yielded bool  // an upload has been stopped for a newer version
	late    lateness
	folders *time.Time // that of its queue, if it makes a directory and has not been tried

	failures int
	restarts int // see [task]
	failure  error
	failedAt uint64    // by the clock
	outageAt time.Time // of that failure, if it was part of an outage that is worth waiting out
	next     time.Time // of the next try
	putOff   bool      // the last try ended with the verdict later: nothing brings the next one forward
	retrying bool      // somebody has asked for a try, which has not ended
	withdraw error     // why a held record is to be dropped untried
	askedAt  uint64    // by the clock: when the store last failed to tell what has become of a doubted record

	began time.Time
	done  int // objects of a directory
}

// queue is about one mount.
type queue struct {
	ready    [lanes][]uint64
	urgent   []uint64
	tries    [lanes]map[*try]bool
	sending  int64     // what the tries of the large lane count for, see [charge]
	bucket   bool      // the store has a link that paces writes
	removed  time.Time // when a removal came
	removing bool      // that was less than quietWait ago
	folders  time.Time // when a directory was last made, moved or removed before the store had it
	hurried  uint64    // records up to this one do not wait for more to come
	fails    int       // in a row
	outage   outage
	rest     time.Time // until when nothing starts that nobody waits for
}

func newSchedule() schedule {
	return schedule{
		entries: map[uint64]*entry{}, blocked: map[uint64][]uint64{}, sleeping: map[int64][]uint64{}, held: map[uint64]bool{},
		mounts: map[int64]*queue{}, waits: map[int64]wait{}, bases: map[int64]time.Time{},
		grown: map[int64]growth{}, removals: blockedRemovals{seqs: map[uint64]bool{}},
	}
}

func (s *schedule) queue(mount int64) *queue {
	q := s.mounts[mount]
	if q == nil {
		q = &queue{}
		for n := range q.tries {
			q.tries[n] = map[*try]bool{}
		}
		s.mounts[mount] = q
	}
	return q
}

func (s *schedule) entry(r *metastore.Record) *entry {
	e := s.entries[r.Seq]
	if e == nil {
		e = &entry{seen: time.Now(), changed: time.Now(), born: s.now(), unsure: r.Claimed() && r.Tried && r.Seq <= s.inherited}
		if r.Park != metastore.NotParked {
			e.next = e.seen.Add(quietWait)
		}
		s.entries[r.Seq] = e
	}
	return e
}

// rouse has all records looked at that are asleep.
func (s *schedule) rouse() {
	for _, asleep := range s.sleeping {
		s.again = append(s.again, asleep...)
	}
}

func (s *schedule) now() uint64 {
	s.clock++
	return s.clock
}

// noteChange takes note of a record that a program has added, merged or canceled. r is nil if it is gone.
func (s *schedule) noteChange(seq uint64, r *metastore.Record, now time.Time) {
	if e := s.entries[seq]; r == nil && e != nil && e.folders != nil && e.began.IsZero() {
		*e.folders = now
	}
	if r == nil || r.Held != "" || !r.IsChange() || r.Tried || r.Park != metastore.NotParked {
		return
	}
	e, q := s.entry(r), s.queue(r.Mount)
	if r.Kind != metastore.Move || e.blocker == 0 { // the put that a move waits for changes it too
		e.changed = now
	}
	switch r.Kind {
	case metastore.Remove:
		q.removed, q.removing = now, true
	case metastore.Mkdir:
		q.folders, e.folders = now, &q.folders
	}
}

// turn looks at the records that have changed or are due, and starts what can run. It returns how long nothing is due.
func (l *Log) turn(changed []uint64) time.Duration {
	crowded, workers := l.Store.ContentBytes() > l.SmallBytes, len(l.Workers.Live())
	l.mu.Lock()
	defer l.mu.Unlock()
	s, now := &l.mu.schedule, time.Now()
	for _, seq := range changed {
		r, _ := l.Store.Record(seq)
		s.noteChange(seq, r, now)
	}
	s.again = append(s.again, changed...)
	next := now.Add(l.Every)
	for _, q := range s.mounts {
		if end := q.removed.Add(quietWait); q.removing && end.After(now) {
			next = earlier(next, end)
		} else if q.removing {
			q.removing = false
			s.rouse()
		}
	}
	for tick, due := range s.sleeping {
		if tick <= now.UnixNano()/int64(tickLength) {
			delete(s.sleeping, tick)
			s.again = append(s.again, due...)
		}
	}
	l.reconsiderRemovalsLocked(now, len(changed) > 0)
	for seq := range s.held {
		l.checkHeldLocked(seq)
	}
	for len(s.again) > 0 {
		again := s.again
		s.again = nil
		slices.Sort(again)
		for _, seq := range slices.Compact(again) {
			l.examineLocked(seq, now, crowded)
		}
	}
	if len(changed) > 0 {
		l.changedLocked()
	}
	for _, id := range slices.Sorted(maps.Keys(s.mounts)) {
		l.dispatchLocked(id, now, workers)
	}
	for tick := range s.sleeping {
		if at := time.Unix(0, tick*int64(tickLength)); at.Before(next) {
			next = at
		}
	}
	if len(s.entries) == 0 {
		maps.DeleteFunc(s.waits, func(_ int64, w wait) bool { return now.Sub(w.given) > openWait })
	}
	maps.DeleteFunc(l.mu.refusals, func(_ uint64, r refusal) bool { return now.Sub(r.at) > refusalKept })
	maps.DeleteFunc(l.mu.landed, func(_ int64, at time.Time) bool { return now.Sub(at) > refusalKept })
	return next.Sub(now)
}

// examineLocked finds the place of a record.
func (l *Log) examineLocked(seq uint64, now time.Time, crowded bool) {
	s := &l.mu.schedule
	for _, other := range s.blocked[seq] {
		if e := s.entries[other]; e != nil && e.blocker == seq {
			e.blocker = 0
			s.again = append(s.again, other)
		}
	}
	delete(s.blocked, seq)
	delete(s.held, seq)
	delete(s.removals.seqs, seq)
	r, blocker := l.Store.Record(seq)
	if r == nil {
		if e := s.entries[seq]; e != nil && e.try == nil {
			delete(s.entries, seq)
			l.Early.forget(seq)
		}
		return
	}
	e, q := s.entry(r), s.queue(r.Mount)
	if r.Park == metastore.NotParked && !r.Claimed() && !r.Tried && !e.putOff {
		e.failures, e.failure, e.next = 0, nil, time.Time{} // a merge has made it another one
	}
	at := start(r, e, q, s.waits[r.File], l.lastGrowthLocked(r), crowded)
	if until := l.patchDueLocked(r); until.After(at) {
		at = until
	}
	e.caching = false
	switch {
	case e.try != nil || e.aside:
	case !l.wanted(r):
		if r.Early != 0 { // no event tells that its writer or its version is gone
			s.sleep(seq, e, now.Add(quietWait))
		}
	case blocker != 0 && e.withdraw == nil:
		if e.blocker != blocker {
			e.blocker, s.blocked[blocker] = blocker, append(s.blocked[blocker], seq)
			if r.Bytes() > mostRelayed {
				s.addBacklog(blocker, r.Bytes())
			}
		}
		if first := s.entries[blocker]; first != nil && !first.awaited {
			first.awaited, s.again = true, append(s.again, blocker)
		}
		if r.Kind == metastore.Remove || r.Kind == metastore.RemoveTree {
			s.removals.seqs[seq] = true
		}
		if r.Held != "" {
			s.held[seq] = true
			l.checkHeldLocked(seq)
		}
	case at.After(now):
		s.sleep(seq, e, at)
	case l.Store.AwaitsClose(r): // no event tells that its file has lost its name
		s.sleep(seq, e, now.Add(tickLength))
	case !l.secureLocked(r, e):
		e.caching = true
		l.changedLocked()
		s.sleep(seq, e, now.Add(tickLength))
	case e.urgent || r.Held != "":
		e.queued, q.urgent = true, append(q.urgent, seq)
	case !e.queued:
		e.queued, q.ready[laneOf(r)] = true, append(q.ready[laneOf(r)], seq)
	}
}

// addBacklog notes that bytes wait for a record, and so for all that it waits for.
func (s *schedule) addBacklog(seq uint64, bytes int64) {
	for e := s.entries[seq]; e != nil && e.backlog < backlogLimit; seq, e = e.blocker, s.entries[e.blocker] {
		if e.backlog += bytes; e.backlog >= backlogLimit {
			s.again = append(s.again, seq)
		}
	}
}

// sleep has a record looked at again at a time.
func (s *schedule) sleep(seq uint64, e *entry, at time.Time) {
	if tick := (at.UnixNano()-1)/int64(tickLength) + 1; e.tick != tick {
		e.tick, s.sleeping[tick] = tick, append(s.sleeping[tick], seq)
	}
}

// secureLocked says whether a record may start as far as open files go. One that a caller waits for starts to be withdrawn, if it would
// have to wait until they are closed.
func (l *Log) secureLocked(r *metastore.Record, e *entry) bool {
	if e.withdraw != nil || r.Doubted || e.unsure || l.Secure == nil {
		return true
	}
	secure, err := l.Secure(r)
	if err == nil {
		return secure
	}
	err = errorf(l.pathOf(r), syscall.EBUSY, "%s stays in the under file system: %v", l.pathOf(r), err)
	if r.Held != "" {
		e.withdraw = err
		return true
	}
	e.failure, e.failedAt, e.outageAt = err, l.mu.now(), time.Time{}
	return false
}

// wanted says whether a record is to be tried once it is its turn.
func (l *Log) wanted(r *metastore.Record) bool {
	if r.Early != 0 {
		return l.Early.abandoned(r)
	}
	if r.Kind == metastore.Upload {
		if _, running := l.copies.Load(r.Upload); running {
			return false
		}
		n, _, err := l.Store.Get(r.File)
		return r.Multipart == 0 && (err != nil || n.Completed)
	}
	return r.Park == metastore.NotParked || !r.Destructive()
}

// checkHeldLocked has a held record dropped if what it waits for does not go on: its names would be closed to everybody.
func (l *Log) checkHeldLocked(seq uint64) {
	if e := l.mu.entries[seq]; e != nil && e.withdraw == nil {
		if e.withdraw = l.urgeLocked(seq, e.born, true); e.withdraw != nil {
			l.mu.again = append(l.mu.again, seq)
		}
	}
}

// Many files are renamed, changed or removed right after they are written. So a record waits a moment, in which it merges with those
// changes. It is durable meanwhile.
const (
	quietWait = time.Second            // since its own last change. A removal waits for the other removals, to share their requests
	busyWait  = 15 * time.Second       // at most, if the changes go on
	largeWait = 250 * time.Millisecond // in place of quietWait, for a large file
	openWait  = time.Minute            // of a file of which another version follows, and between two versions of one that grows
)

// backlogLimit is how many bytes may wait for a directory that waits only for its own rename. More would leave the line idle for too long.
const backlogLimit = 64 << 20

// start decides when a record that has no blocker may start. last is when its file was stored, if that has only grown since. crowded says that
// the masters have little room for more small files.
func start(r *metastore.Record, e *entry, q *queue, w wait, last growth, crowded bool) time.Time {
	large, open := r.Bytes() > mostRelayed, !w.given.IsZero()
	switch {
	case e.failures > 0 || !e.next.IsZero():
		return e.next
	case e.urgent || r.Held != "" || r.Tried || r.Copies || r.Older || !r.IsChange() || r.Kind == metastore.RemoveTree:
		return time.Time{}
	case r.Seq <= q.hurried || !e.began.IsZero(), r.Kind == metastore.Mkdir && e.backlog >= backlogLimit:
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
func growthOf(ns *metastore.Store, r *metastore.Record) growth {
	if r.Kind != metastore.Put || !r.Over.Exists() || r.Renamed {
		return growth{}
	}
	n, _, err := ns.Get(r.File)
	if err != nil || n.Edited == n.Revision {
		return growth{}
	}
	return growth{number: n.FileNumber(), revision: n.Revision, edited: n.Edited}
}

// lastGrowthLocked is growthOf, with the time of the version before if that was a growth too.
func (l *Log) lastGrowthLocked(r *metastore.Record) growth {
	g := growthOf(l.Store, r)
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

func hasConflicts(ns *metastore.Store) bool {
	return slices.ContainsFunc(ns.Mounts(), func(m metastore.Mount) bool { return ns.Parked(m.ID, metastore.Conflict) > 0 })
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
	if len(b.seqs) == 0 || !b.outdated || now.Sub(b.examined) < reconsiderEvery || !hasConflicts(l.Store) {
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
