package link

import (
	"context"
	"slices"
	"time"
)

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
