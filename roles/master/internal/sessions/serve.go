package sessions

import (
	"context"
	"maps"
	"slices"
	"time"

	"goosefs/wire/clusterpb"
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
		for r, err := first, error(nil); err == nil && t.hear(id, c, r); r, err = conn.Recv() {
			if r.GetRenewal() != 0 {
				select {
				case <-renewals: // the later one stands for it
				default:
				}
				renewals <- r.GetRenewal()
			}
		}
	}()
	for {
		select {
		case <-c.wake:
		case <-ctx.Done():
			return ctx.Err()
		}
		if n := t.take(c); n != nil {
			n.Retains = t.leader.Retains()
			if err := conn.Send(n); err != nil {
				return err
			}
		}
	}
}

// connect gives a session a stream, in place of the one that it has. The mount has forgotten all.
func (t *Table) connect(id uint64, client string, a about, c *stream, first *clusterpb.SessionReport) *session {
	open := first.GetOpened()
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.sessions[id]
	if s == nil {
		s = &session{}
		t.sessions[id] = s
	}
	if s.stream != nil {
		s.stream.end()
	}
	s.client, s.about, s.stream, s.open = client, a, c, make(map[int64]bool, len(open))
	for _, number := range open {
		s.open[number] = true
	}
	s.leased, s.ends = time.Now().Add(Lease), time.Now().Add(openFor)
	if !first.GetHolds() {
		s.demands = nil
	} else if s.demands == nil {
		s.demands = map[uint64]*demand{}
	}
	n := s.noticeLocked()
	for _, d := range s.demands {
		n.Demands = append(n.Demands, d.message)
	}
	offer(t.closed)
	return s
}

func (t *Table) disconnect(s *session, c *stream) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s.stream == c {
		s.stream = nil
	}
}

// hear takes a report in. It is false if the stream is to end.
func (t *Table) hear(id uint64, c *stream, r *clusterpb.SessionReport) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.sessions[id]
	if s == nil || s.stream != c {
		return false
	}
	if r.GetEnd() {
		t.endLocked(id)
		return false
	}
	for _, number := range r.GetOpened() {
		s.open[number] = true
	}
	for _, number := range r.GetClosed() {
		delete(s.open, number)
	}
	if s.ends = time.Now().Add(openFor); r.GetAcknowledged() > s.acknowledged {
		s.acknowledged = min(r.GetAcknowledged(), s.sent)
		t.changedLocked()
	}
	if d := s.demands[r.GetMet()]; d != nil {
		d.declined = d.declined || r.GetDeclined()
		delete(s.demands, r.GetMet())
		t.changedLocked()
	}
	return true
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
				s.leased, n.Renewal, n.LeaseMs = time.Now().Add(Lease), renewal, Lease.Milliseconds()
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
	if c.next = nil; n != nil {
		n.Doomed, c.dooms = slices.Collect(maps.Keys(t.doomed)), len(t.doomed) > 0
	}
	return n
}
