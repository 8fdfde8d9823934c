package sessions

import (
	"context"
	"maps"
	"slices"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

// Conn is the stream of a mount.
type Conn interface {
	Recv() (*clusterpb.SessionReport, error)
	Send(*clusterpb.SessionNotice) error
}

// Serve serves a mount until its stream or ctx ends. Recv must return when Serve has.
func (t *Table) Serve(ctx context.Context, client string, conn Conn) error {
	first, err := conn.Recv()
	if err != nil {
		return err
	}
	ctx, end := context.WithCancel(ctx)
	defer end()
	id, c := first.GetSession(), &stream{wake: make(chan struct{}, 1), end: end}
	s := t.connect(id, client, aboutOf(ctx, first), c, first)
	defer t.disconnect(s, c)
	t.Record(ctx) // before the first lease
	renewals := make(chan uint64, 1)
	go t.renew(ctx, s, c, renewals)
	go func() {
		defer end()
		for r := first; ; {
			if r.GetRenewal() != 0 {
				select {
				case <-renewals: // the later one stands for it
				default:
				}
				renewals <- r.GetRenewal()
			}
			next, err := conn.Recv()
			if err != nil || !t.receive(id, c, next) {
				return
			}
			r = next
		}
	}()
	for {
		select {
		case <-c.wake:
		case <-ctx.Done():
			return ctx.Err()
		}
		if n := t.take(c); n != nil {
			if err := conn.Send(n); err != nil {
				return err
			}
		}
	}
}

// connect gives a session a stream, in place of the one that it has. The mount has dropped its caches, and its first report has its whole
// state.
func (t *Table) connect(id uint64, client string, a about, c *stream, first *clusterpb.SessionReport) *session {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.sessions[id]
	if s == nil {
		s = &session{id: id}
		t.sessions[id] = s
	}
	t.unlinkLocked(s)
	s.client, s.about, s.stream, s.open, s.writing = client, a, c, map[int64]bool{}, map[int64]bool{}
	s.leased = time.Now().Add(wire.SessionLease)
	t.clients.add(client, s)
	if !first.GetHolds() {
		s.demands = nil
	} else if s.demands == nil {
		s.demands = map[uint64]*demand{}
	}
	n := s.noticeLocked()
	for _, d := range s.demands {
		n.Demands = append(n.Demands, d.message)
	}
	t.resetDropsLocked(id, s)
	t.noteDropsLocked(id, s, first)
	t.applyLocked(s, first)
	s.wakeLocked() // some wait for it to reconnect, or for demands that it will not meet
	offer(t.closed)
	return s
}

func (t *Table) disconnect(s *session, c *stream) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.blocked, c)
	if s.stream == c {
		s.stream = nil
	}
}

// receive applies a report, and reports whether the stream goes on.
func (t *Table) receive(id uint64, c *stream, r *clusterpb.SessionReport) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.sessions[id]
	if s == nil || s.stream != c {
		return false
	}
	t.noteDropsLocked(id, s, r)
	if r.GetEnd() {
		t.endLocked(id)
		return false
	}
	t.applyLocked(s, r)
	return true
}

func (t *Table) applyLocked(s *session, r *clusterpb.SessionReport) {
	s.ends = time.Now().Add(openFor)
	for _, number := range r.GetOpened() {
		s.open[number] = true
		t.open.add(number, s)
	}
	for _, number := range r.GetClosed() {
		delete(s.open, number)
		t.open.remove(number, s)
	}
	t.registerLocked(s, r)
	missed := t.subscribe(s, r)
	if r.GetRequest() != 0 {
		n := s.stream.noticeLocked()
		n.Confirmed = append(n.Confirmed, &clusterpb.Confirmation{Request: r.GetRequest(), Missed: missed})
	}
	if r.GetAcknowledged() > s.acknowledged {
		s.acknowledged = min(r.GetAcknowledged(), s.sent)
		s.wakeLocked()
	}
	if d := s.demands[r.GetMet()]; d != nil {
		d.declined = d.declined || r.GetDeclined()
		delete(s.demands, r.GetMet())
		s.wakeLocked()
	}
}

// renew grants leases, as long as this master is sure to lead.
func (t *Table) renew(ctx context.Context, s *session, c *stream, renewals <-chan uint64) {
	defer c.end()
	for {
		select {
		case renewal := <-renewals:
			if t.leader.Confirm(ctx) != nil {
				return
			}
			t.mu.Lock()
			if s.stream == c && !s.leased.IsZero() {
				n := c.noticeLocked()
				s.leased, n.Renewal, n.LeaseMs = time.Now().Add(wire.SessionLease), renewal, wire.SessionLease.Milliseconds()
			}
			t.mu.Unlock()
		case <-ctx.Done():
			return
		}
	}
}

// take takes the notice that is to be sent; nil if there is none.
func (t *Table) take(c *stream) *clusterpb.SessionNotice {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := c.next
	if n == nil {
		return nil
	}
	c.next = nil
	n.Confirms, n.Retains = true, true // mounts of release 0.7 look at these
	n.NameChanges, n.Doomed = t.nameChanges, slices.Collect(maps.Keys(t.deleting))
	if len(n.Doomed) > 0 {
		t.blocked[c] = true
	} else {
		delete(t.blocked, c)
	}
	return n
}
