package writeback

import (
	"context"
	"slices"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/uploads"
)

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
		for len(q.ready[n]) > 0 && q.hasRoom(n, workers) && !now.Before(q.rest) {
			var records []*metastore.Record
			for ; len(q.ready[n]) > 0 && len(records) < n.batch(); q.ready[n] = q.ready[n][1:] {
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
	r, _ := l.Store.Record(seq)
	if r == nil || e.try != nil || e.aside || !l.wanted(r) {
		return nil
	}
	if !l.secureLocked(r, e) { // a merge has made it another one
		l.mu.sleep(seq, e, time.Now().Add(tickLength))
		return nil
	}
	return r
}

func (l *Log) startLocked(m metastore.Mount, q *queue, n lane, records []*metastore.Record) {
	t := &try{stores: l.stores, log: l, mount: m, over: make(chan struct{})}
	t.ctx, t.cancel = context.WithCancelCause(ufs.WithGuard(link.WithPatience(l.loggingCopies(l.ctx, m.ID), patienceFor(records, l.OutageWait)), t.guard))
	for _, r := range records {
		e := l.mu.entries[r.Seq]
		if e.try = t; e.began.IsZero() {
			e.began = time.Now()
		}
		t.awaited = t.awaited || e.urgent || r.Held != "" || r.Seq <= q.hurried
		e.growth = growthOf(l.Store, r)
		e.growth.awaited = e.awaited
		t.tasks = append(t.tasks, &task{Record: r, first: !r.Tried && !r.Older, repeated: r.Claimed() && r.Tried, unsure: e.unsure, yielded: e.yielded, late: e.late, failures: e.failures, restarts: e.restarts, err: e.withdraw})
	}
	q.tries[n][t] = true
	q.sending += charge(records[0])
	l.running.Go(func() {
		t.run()
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(q.tries[n], t)
		q.sending -= charge(records[0])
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
		case k.verdict == superseded:
			e.yielded = true
		case k.err == nil:
			l.mu.noteGrowth(e.growth, !l.mu.waits[k.File].given.IsZero(), now)
			*e = entry{seen: e.seen, born: e.born, began: e.began, urgent: k.Held != "", aside: e.aside}
			q.fails, q.rest, q.outage = 0, time.Time{}, outage{}
			delete(l.mu.waits, k.File)
		case k.verdict == later:
			e.failure, e.next, e.unsure = k.err, now.Add(min(l.Every, l.Retry)), e.unsure || k.asked
			if end := k.late.answered.Add(lateLimit); end.After(e.next) {
				e.next = end
			}
		default:
			e.next = now.Add(min(l.Retry<<min(e.failures, 16), mostPause))
			if k.filled && k.verdict == refused && k.failures+1 >= refusalsToPark {
				e.next = now.Add(refilledPause)
			}
			e.restarts = k.restarts
			e.failures, e.failure, e.failedAt = e.failures+1, k.err, l.mu.now()
			if e.outageAt = (time.Time{}); k.outage && q.outage.extend(now) < l.OutageWait {
				e.outageAt = now
			}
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

// noteStore widens the lanes of a mount once its store is known to be a bucket.
func (l *Log) noteStore(mount int64, s store) {
	_, bucket := s.plain.(uploads.Bucket)
	l.mu.Lock()
	defer l.mu.Unlock()
	if q := l.mu.queue(mount); q.bucket != bucket {
		q.bucket = bucket
		l.wake()
	}
}

// lane is a kind of work of which a bounded amount runs at once.
type lane uint8

const (
	smallLane lane = iota // one request or a few
	largeLane             // large files and trees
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
	case r.Bytes() > mostRelayed, r.Kind == metastore.Put && r.Multipart != 0, r.Kind == metastore.RemoveTree, r.Copies:
		return largeLane
	}
	return smallLane
}

// batch is how many records a try of the lane takes.
func (n lane) batch() int {
	if n == fileLane || n == dirLane {
		return ufs.MostRemoved
	}
	return 1
}

// The links of a bucket decide how many requests are in flight, so its lanes only have to keep them supplied. More would make all files end
// late, and a record that has started no longer merges. Other stores, and a bucket that fails, get a fixed number of tries.
const (
	smallTries = 64
	largeTries = 4         // for each worker; also the batches of removals
	fullCharge = 256 << 20 // bytes of a file whose parts fill a link
	// mostTries bounds the leader's goroutines, and the orders that wait for one worker.
	mostTries = 2 * link.MaxRequests
)

// charge is what a record counts for in the large lane.
func charge(r *metastore.Record) int64 {
	switch {
	case laneOf(r) != largeLane:
		return 0
	case r.Bytes() == 0:
		return fullCharge
	}
	return min(r.Bytes(), fullCharge)
}

// hasRoom decides whether another try of a lane may start.
func (q *queue) hasRoom(n lane, workers int) bool {
	workers = max(workers, 1)
	running := len(q.tries[n])
	paced := q.bucket && q.fails == 0 && running < min(workers*link.MaxRequests, mostTries)
	switch n {
	case smallLane:
		return running < smallTries || paced
	case largeLane:
		return running < largeTries*workers || paced && q.sending < int64(workers)*largeTries*fullCharge
	}
	return running < largeTries
}
