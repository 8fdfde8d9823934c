package writeback

import (
	"context"
	"maps"
	"slices"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
)

// Many files are renamed, changed or removed right after they are written, and to persist a small one costs several times as much as
// to publish it. So records wait for the end of their burst, in which they merge. They are durable meanwhile.
const (
	burstEnd  = time.Second            // without a new record
	burstMost = 15 * time.Second       // that a record waits
	largeWait = 250 * time.Millisecond // of a large file, for a rename
	openWait  = time.Minute            // of a large file of which another version follows

	mostPause   = time.Minute     // between two tries of a record
	failsToRest = 8               // in a row, after which a whole mount rests
	mostRest    = 5 * time.Second // of a mount
	tickLength  = 50 * time.Millisecond
)

// lane is a kind of work of which a bounded number runs at once.
type lane uint8

const (
	smallLane lane = iota // one request or a few
	largeLane             // uploads and trees
	fileLane              // removals of files, many in one try
	dirLane               // of directories, likewise
	lanes
)

func laneOf(r *metastore.Record) lane {
	switch {
	case r.Doubted:
		return smallLane
	case r.Kind == metastore.Remove && r.Dir:
		return dirLane
	case r.Kind == metastore.Remove:
		return fileLane
	case r.Bytes() > mostRelayed, r.Kind == metastore.RemoveTree, r.Copies:
		return largeLane
	}
	return smallLane
}

// limits are how many tries of a lane run at once in one mount, and how many records each takes.
func (n lane) limits(workers int) (tries, records int) {
	switch n {
	case smallLane:
		return 64, 1
	case largeLane:
		return 4 * max(workers, 1), 1
	}
	return 4, ufs.MostRemoved
}

// schedule is what the leader knows of the records besides the log. A record is in one place: with a blocker, asleep, in a lane,
// running, or parked. Only events move it, so it costs the same however many others wait.
type schedule struct {
	entries   map[uint64]*entry
	blocked   map[uint64][]uint64 // by the record that they wait for
	sleeping  map[int64][]uint64  // by the tick at which they are looked at
	held      map[uint64]bool     // that have a blocker
	mounts    map[int64]*queue
	waits     map[int64]wait // by file
	again     []uint64       // to be looked at
	inherited uint64         // the last record that another leader may have tried
	clock     uint64         // counts events, to tell which came first
}

// wait is how long a put waits because its writer said so.
type wait struct {
	until time.Time // not before; zero: it is open, and waits for its next version
	given time.Time
}

// entry is about one record.
type entry struct {
	seen    time.Time
	closed  time.Time // when its file was, or it was seen
	born    uint64    // by the clock
	blocker uint64    // with which it is listed
	tick    int64     // at which it is listed as asleep
	queued  bool
	urgent  bool
	try     *try // that runs
	aside   bool // somebody decides about it: no try starts
	unsure  bool // a try may have had its effect
	late    lateness

	failures int
	failure  error
	failedAt uint64    // by the clock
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
	last     time.Time // when a record came
	bursting bool      // that was less than burstEnd ago
	hurried  uint64    // records up to this one do not wait for more to come
	fails    int       // in a row
	rest     time.Time // until when nothing starts that nobody waits for
}

func newSchedule() schedule {
	return schedule{
		entries: map[uint64]*entry{}, blocked: map[uint64][]uint64{}, sleeping: map[int64][]uint64{}, held: map[uint64]bool{},
		mounts: map[int64]*queue{}, waits: map[int64]wait{},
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
		e = &entry{seen: time.Now(), closed: time.Now(), born: s.now(), unsure: r.Claimed() && r.Tried && r.Seq <= s.inherited}
		if r.Park != metastore.NotParked {
			e.next = e.seen.Add(burstEnd)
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

// start decides when a record that has no blocker may start. crowded says that the masters have little room for more small files.
func start(r *metastore.Record, e *entry, q *queue, w wait, crowded bool) time.Time {
	switch {
	case e.failures > 0 || !e.next.IsZero():
		return e.next
	case e.urgent || r.Held != "" || r.Tried || r.Copies || r.Older || !r.IsChange() || r.Kind == metastore.RemoveTree:
		return time.Time{}
	case r.Seq <= q.hurried || !e.began.IsZero():
		return time.Time{}
	case !w.until.IsZero():
		return w.until
	case !w.given.IsZero() && r.Bytes() > mostRelayed:
		return e.seen.Add(openWait)
	case r.Bytes() > mostRelayed:
		return earlier(e.seen.Add(openWait), e.closed.Add(largeWait))
	case crowded:
		return time.Time{}
	case !w.given.IsZero():
		return e.seen.Add(burstMost)
	}
	if q.bursting {
		return e.seen.Add(burstMost) // or when the burst ends: see turn
	}
	return time.Time{}
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// turn looks at the records that have changed or are due, and starts what can run. It returns how long nothing is due.
func (l *Log) turn(changed []uint64) time.Duration {
	crowded, workers := l.Store.ContentBytes() > l.SmallBytes, len(l.Workers.Uploaders())
	l.mu.Lock()
	defer l.mu.Unlock()
	s, now := &l.mu.schedule, time.Now()
	for _, seq := range changed {
		if r, _ := l.Store.Record(seq); r != nil && r.Held == "" && r.IsChange() && !r.Tried && r.Park == metastore.NotParked {
			q := s.queue(r.Mount)
			q.last, q.bursting = now, true
		}
	}
	s.again = append(s.again, changed...)
	next := now.Add(l.Every)
	for _, q := range s.mounts {
		if end := q.last.Add(burstEnd); q.bursting && end.After(now) {
			next = earlier(next, end)
		} else if q.bursting {
			q.bursting = false
			s.rouse()
		}
	}
	for tick, due := range s.sleeping {
		if tick <= now.UnixNano()/int64(tickLength) {
			delete(s.sleeping, tick)
			s.again = append(s.again, due...)
		}
	}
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
	r, blocker := l.Store.Record(seq)
	if r == nil {
		if e := s.entries[seq]; e != nil && e.try == nil {
			delete(s.entries, seq)
		}
		return
	}
	e, q := s.entry(r), s.queue(r.Mount)
	if r.Park == metastore.NotParked && !r.Claimed() && !r.Tried && !e.putOff {
		e.failures, e.failure, e.next = 0, nil, time.Time{} // a merge has made it another one
	}
	switch at := start(r, e, q, s.waits[r.File], crowded); {
	case e.try != nil || e.aside || !l.wanted(r):
	case blocker != 0 && e.withdraw == nil:
		if e.blocker != blocker {
			e.blocker, s.blocked[blocker] = blocker, append(s.blocked[blocker], seq)
		}
		if r.Held != "" {
			s.held[seq] = true
			l.checkHeldLocked(seq)
		}
	case at.After(now):
		if tick := (at.UnixNano()-1)/int64(tickLength) + 1; e.tick != tick {
			e.tick, s.sleeping[tick] = tick, append(s.sleeping[tick], seq)
		}
	case e.urgent || r.Held != "":
		e.queued, q.urgent = true, append(q.urgent, seq)
	case !e.queued:
		e.queued, q.ready[laneOf(r)] = true, append(q.ready[laneOf(r)], seq)
	}
}

// wanted says whether a record is to be tried once it is its turn.
func (l *Log) wanted(r *metastore.Record) bool {
	if r.Kind == metastore.Upload {
		n, _, err := l.Store.Get(r.File)
		return err != nil || n.Completed
	}
	return r.Park == metastore.NotParked || !r.Destructive()
}

// checkHeldLocked has a held record dropped if what it waits for does not go on: its names would be closed to everybody.
func (l *Log) checkHeldLocked(seq uint64) {
	if e := l.mu.entries[seq]; e != nil && e.withdraw == nil {
		if e.withdraw = l.urgeLocked(seq, e.born); e.withdraw != nil {
			l.mu.again = append(l.mu.again, seq)
		}
	}
}

// dispatchLocked starts the records of a mount that are ready, as far as their lanes have room.
func (l *Log) dispatchLocked(mount int64, now time.Time, workers int) {
	q, m := l.mu.mounts[mount], l.mountOf(mount)
	if m.ID == 0 && q.idle() {
		delete(l.mu.mounts, mount)
		return
	}
	halted := stopped(m)
	urgent := q.urgent
	q.urgent = nil
	for _, seq := range urgent {
		r := l.takeLocked(seq)
		if r == nil {
			continue
		}
		if e := l.mu.entries[seq]; halted != nil && (r.Held == "" || r.Doubted) {
			e.queued, q.ready[laneOf(r)] = true, append(q.ready[laneOf(r)], seq)
			continue
		} else if halted != nil {
			e.withdraw = halted
		}
		l.startLocked(m, q, laneOf(r), []*metastore.Record{r})
	}
	if halted != nil {
		q.halt(halted)
		return
	}
	for n := range lanes {
		tries, most := n.limits(workers)
		for len(q.ready[n]) > 0 && len(q.tries[n]) < tries && !now.Before(q.rest) {
			var records []*metastore.Record
			for ; len(q.ready[n]) > 0 && len(records) < most; q.ready[n] = q.ready[n][1:] {
				if r := l.takeLocked(q.ready[n][0]); r != nil && laneOf(r) == n {
					records = append(records, r)
				} else if r != nil { // a merge has made it another kind
					l.mu.again = append(l.mu.again, r.Seq)
					l.wake()
				}
			}
			if len(records) > 0 {
				l.startLocked(m, q, n, records)
			}
		}
	}
}

// takeLocked takes a record out of its lane; nil if it is not to start any more.
func (l *Log) takeLocked(seq uint64) *metastore.Record {
	e := l.mu.entries[seq]
	if e == nil || !e.queued {
		return nil
	}
	e.queued = false
	if r, _ := l.Store.Record(seq); r != nil && e.try == nil && !e.aside && l.wanted(r) {
		return r
	}
	return nil
}

func (l *Log) startLocked(m metastore.Mount, q *queue, n lane, records []*metastore.Record) {
	t := &try{Log: l, mount: m, over: make(chan struct{})}
	t.ctx, t.cancel = context.WithCancelCause(l.ctx)
	for _, r := range records {
		e := l.mu.entries[r.Seq]
		if e.try = t; e.began.IsZero() {
			e.began = time.Now()
		}
		t.tasks = append(t.tasks, &task{Record: r, first: !r.Tried && !r.Older, repeated: r.Claimed() && r.Tried, unsure: e.unsure, late: e.late, failures: e.failures, err: e.withdraw})
	}
	q.tries[n][t] = true
	l.running.Go(func() {
		t.run()
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(q.tries[n], t)
		l.endLocked(t, q)
	})
}

// endLocked notes how a try has ended.
func (l *Log) endLocked(t *try, q *queue) {
	now := time.Now()
	for _, k := range t.tasks {
		e := l.mu.entries[k.Seq]
		e.try, e.urgent, e.retrying, e.withdraw = nil, false, false, nil
		e.putOff, e.late = k.err != nil && k.verdict == later, k.late
		l.mu.again = append(l.mu.again, k.Seq)
		if k.Doubted {
			e.askedAt = l.mu.now()
		}
		switch {
		case k.skipped:
		case k.err == nil:
			*e = entry{seen: e.seen, born: e.born, began: e.began, urgent: k.Held != "", aside: e.aside}
			q.fails, q.rest = 0, time.Time{}
			delete(l.mu.waits, k.File)
		case k.verdict == later:
			e.failure, e.next, e.unsure = k.err, now.Add(min(l.Every, l.Retry)), e.unsure || k.asked
			if end := k.late.answered.Add(lateLimit); end.After(e.next) {
				e.next = end
			}
		default:
			e.next = now.Add(min(l.Retry<<min(e.failures, 16), mostPause))
			e.failures, e.failure, e.failedAt = e.failures+1, k.err, l.mu.now()
			if e.unsure = e.unsure || k.verdict == passing; k.verdict == passing {
				q.fails++
			}
		}
	}
	if over := q.fails - failsToRest; over >= 0 && !now.Before(q.rest) {
		q.rest = now.Add(min(l.Retry<<min(over/failsToRest, 16), mostRest))
	}
	t.cancel(nil)
	close(t.over)
	l.changedLocked()
	l.wake()
}

func (q *queue) idle() bool {
	return !slices.ContainsFunc(q.tries[:], func(tries map[*try]bool) bool { return len(tries) > 0 })
}

// halt stops what runs, and returns it.
func (q *queue) halt(why error) (halted []*try) {
	for _, tries := range q.tries {
		for t := range tries {
			t.cancel(why)
			halted = append(halted, t)
		}
	}
	return halted
}

// Halt returns when nothing runs any more in a mount that has become read-only, or has gone.
func (l *Log) Halt(ctx context.Context, mount int64) error {
	why := stopped(l.mountOf(mount))
	if why == nil {
		return nil
	}
	l.mu.Lock()
	halted := l.mu.queue(mount).halt(why)
	l.mu.Unlock()
	for _, t := range halted {
		select {
		case <-t.over:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Delay has the put of a file wait so long. It is called before the put is logged. Another leader does not know of it.
func (l *Log) Delay(file int64, d time.Duration) {
	l.setWait(file, wait{until: time.Now().Add(d), given: time.Now()})
}

// Open says that another version of a file follows soon, and Closed that none does.
func (l *Log) Open(file int64) { l.setWait(file, wait{given: time.Now()}) }

// Closed ends the wait of [Log.Open] or [Log.Delay].
func (l *Log) Closed(file int64) { l.setWait(file, wait{}) }

func (l *Log) setWait(file int64, w wait) {
	r := l.Store.RecordOf(file, metastore.Put)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.waits[file] = w; w.given.IsZero() {
		delete(l.mu.waits, file)
	}
	if len(l.mu.waits) > 2*len(l.mu.entries)+1024 { // versions were replaced before their turn
		maps.DeleteFunc(l.mu.waits, func(id int64, w wait) bool {
			return time.Since(w.given) > burstEnd && l.Store.RecordOf(id, metastore.Put) == nil
		})
	}
	if r == nil {
		return
	}
	if e := l.mu.entry(r); !w.until.IsZero() && e.failures > 0 { // the caller may have mended what it failed of
		e.next = w.until
	} else if w.given.IsZero() {
		e.closed = time.Now()
	}
	l.mu.again = append(l.mu.again, r.Seq)
	l.wake()
}
