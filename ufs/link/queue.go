package link

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"goosefs/ufs"
)

// ErrTurn is why a request was not made: its context ended while it waited for its turn.
var ErrTurn = errors.New("the limits of the mount did not allow the request in time")

// candidate is a request that asks for a place.
type candidate struct {
	direction direction
	class     Class
	repeated  bool
	patient   bool // its call has a deadline
	overdue   bool // which an outage had passed before it came
}

func (c candidate) probes() bool { return c.patient && (c.repeated || c.overdue || !c.class.demand()) }

// admitsLocked reports whether a request may start. If only time stands in its way, a timer will dispatch.
//
// While the source is down, the requests in flight are lost and take no room. A program's first attempt is then made at once, since only
// some objects may fail. All others take turns to probe the source, and after the deadline those attempts do, too.
func (l *Link) admitsLocked(now time.Time, c candidate) bool {
	w, isDown, start := &l.windows[c.direction], l.health.down(now), l.next
	if !withinConnections(l.options.Connections, c.class, &l.windows) || !w.unthrottled(now, c.class) {
		return false
	}
	if !isDown && !w.hasRoom(c.direction, c.class) {
		w.capacity.current.full = true
		return false
	}
	start = latest(start, w.throttle.restsUntil(now, c.class, c.repeated))
	if isDown && c.probes() {
		start = latest(start, l.health.probed.Add(probeEvery))
	}
	if start.After(now) && (!l.wakeAt.After(now) || start.Before(l.wakeAt)) {
		l.wakeAt = start
		time.AfterFunc(start.Sub(now), l.dispatch)
	}
	return !start.After(now)
}

// tryLocked starts a transfer if it is admitted, after those that wait in its class or above.
func (l *Link) tryLocked(now time.Time, t *Transfer) bool {
	if w := &l.windows[t.direction]; w.requests() == 0 {
		w.capacity.expire(now)
	}
	l.startQueuedLocked(now, t.class+1)
	if l.ensureSweepLocked(); !l.admitsLocked(now, t.candidate) {
		return false
	}
	l.startLocked(now, t)
	return true
}

func (l *Link) startLocked(now time.Time, t *Transfer) {
	if perSecond := l.options.Requests; perSecond > 0 {
		l.next = latest(l.next, now.Add(-timerSlack)).Add(time.Duration(float64(time.Second) / perSecond))
	}
	t.limitSilenceLocked(now)
	if t.probes() && l.health.down(now) {
		if stalls := l.health.probe(now); t.kind != Page || stalls > t.stalls { // slow pages alone make a source seem down
			t.stalls = stalls
		}
	}
	t.began, t.crowd, t.deliveredBefore = now, l.windows[t.direction].requests()+1, l.windows[t.direction].delivered
	l.occupyLocked(t)
}

// timerSlack is by how much a timer may be late without lowering the rate of requests.
const timerSlack = 2 * time.Millisecond

func (l *Link) occupyLocked(t *Transfer) {
	if !t.placed {
		t.placed, l.running[t] = true, struct{}{}
		l.windows[t.direction].add(t.class, t.size, +1)
		l.ensureSweepLocked()
	}
}

func (l *Link) vacateLocked(t *Transfer) {
	if t.placed {
		t.placed = false
		delete(l.running, t)
		l.windows[t.direction].add(t.class, t.size, -1)
	}
}

// enqueueLocked has a transfer wait, a repeated one before first attempts. Its turn is signaled on t.turn.
func (l *Link) enqueueLocked(t *Transfer) {
	q := &l.queues[t.direction][t.class]
	at := slices.IndexFunc(*q, func(other *Transfer) bool { return t.repeated && !other.repeated })
	if at < 0 {
		at = len(*q)
	}
	*q = slices.Insert(*q, at, t)
}

// dequeueLocked takes a transfer out of its queue, and reports whether it was there.
func (l *Link) dequeueLocked(t *Transfer) bool {
	q := &l.queues[t.direction][t.class]
	at := slices.Index(*q, t)
	if at >= 0 {
		*q = slices.Delete(*q, at, at+1)
	}
	return at >= 0
}

// await waits for the turn of a queued transfer.
func (l *Link) await(ctx context.Context, t *Transfer) error {
	select {
	case err := <-t.turn:
		return err
	case <-ctx.Done():
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.dequeueLocked(t) {
		l.vacateLocked(t)
		l.dispatchLocked(time.Now())
	}
	reason := &ufs.Reason{Errno: syscall.ECANCELED, Text: ErrTurn.Error(), Cause: fmt.Errorf("%w: %w", ErrTurn, context.Cause(ctx))}
	if errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		reason.Errno, reason.Temporary = syscall.ETIMEDOUT, true
	}
	return reason
}

func (l *Link) dispatch() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dispatchLocked(time.Now())
}

// dispatchLocked gives free places to those who wait, by class. A declined reservation is only notified, so the classes below it wait
// until it has had its chance.
func (l *Link) dispatchLocked(now time.Time) {
	for class, retry := range l.declined {
		if retry == nil {
			continue
		}
		if l.startQueuedLocked(now, Class(class)+1); l.admitsLocked(now, candidate{class: Class(class), patient: true}) {
			l.declined[class] = nil
			go func() {
				retry()
				l.dispatch()
			}()
			return
		}
	}
	l.startQueuedLocked(now, Classes)
}

// startQueuedLocked starts the queued transfers of the classes before end that are admitted. The directions share the user's limits, so
// the transfer that has waited longer goes first.
func (l *Link) startQueuedLocked(now time.Time, end Class) {
	for class := Class(0); class < end; {
		var next *Transfer
		for d := range directions {
			if q := l.queues[d][class]; len(q) > 0 && (next == nil || q[0].queued.Before(next.queued)) && l.admitsLocked(now, q[0].candidate) {
				next = q[0]
			}
		}
		if next == nil {
			class++
			continue
		}
		l.dequeueLocked(next)
		l.startLocked(now, next)
		next.turn <- nil
	}
}

// Ticket is a place in the window, taken ahead of a read by a scheduler that keeps its own queue. The first request with the ticket's
// context gets that place. Later ones wait for theirs with the ticket's priority. The link's lock guards a ticket.
type Ticket struct {
	link     *Link
	priority Priority
	place    *Transfer // nil: it is used up
}

// Reserve returns a ticket for reading size bytes. If there is no room it returns nil, and calls retry on another goroutine when there is.
func (l *Link) Reserve(p Priority, size int64, retry func()) *Ticket {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := &Transfer{link: l, who: caller{call: &call{}}, candidate: candidate{class: ClassOf(p, size), patient: true}, size: size, state: idle}
	if !l.tryLocked(time.Now(), t) {
		l.declined[t.class] = retry
		return nil
	}
	return &Ticket{link: l, priority: p, place: t}
}

// Context returns a context whose requests use the ticket.
func (k *Ticket) Context(ctx context.Context) context.Context {
	who := callerOf(ctx)
	who.ticket = k
	return who.into(ctx)
}

// Promote raises the priority of the ticket's requests that have not started.
func (k *Ticket) Promote(p Priority) {
	l := k.link
	l.mu.Lock()
	defer l.mu.Unlock()
	if p >= k.priority {
		return
	}
	for _, t := range slices.Clone(l.queues[down][ClassOf(k.priority, 0)]) {
		if t.who.ticket == k && l.dequeueLocked(t) {
			t.class = ClassOf(p, t.size)
			l.enqueueLocked(t)
		}
	}
	k.priority = p
	l.dispatchLocked(time.Now())
}

// Release gives up the place if no request has taken it.
func (k *Ticket) Release() {
	k.link.mu.Lock()
	defer k.link.mu.Unlock()
	if k.redeemLocked() {
		k.link.dispatchLocked(time.Now())
	}
}

// redeemLocked frees the place, and reports whether the ticket still had it.
func (k *Ticket) redeemLocked() (had bool) {
	if had = k.place != nil && k.place.placed; had {
		k.link.vacateLocked(k.place)
	}
	k.place = nil
	return had
}
