package sessions

import (
	"context"
	"time"

	"goosefs/wire/clusterpb"
)

// Push tells all mounts to forget paths and files, but for a client that knows of the change; empty is none.
func (t *Table) Push(knows string, paths []string, files []int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.othersLocked(knows) {
		if n := s.noticeLocked(); len(n.Paths)+len(n.Files) > mostUnsent {
			s.stream.end()
		} else {
			n.Paths, n.Files = append(n.Paths, paths...), append(n.Files, files...)
		}
	}
}

// othersLocked are all sessions but that of a client, if it has only one.
func (t *Table) othersLocked(client string) (others []*session) {
	var own []*session
	for _, s := range t.sessions {
		if client != "" && s.client == client {
			own = append(own, s)
		} else {
			others = append(others, s)
		}
	}
	if len(own) > 1 {
		others = append(others, own...)
	}
	return others
}

// noticeLocked is the next notice, which the session has to acknowledge. Without a stream it is lost: the mount forgets all then.
func (s *session) noticeLocked() *clusterpb.SessionNotice {
	if s.sent++; s.stream == nil {
		return &clusterpb.SessionNotice{}
	}
	n := s.stream.noticeLocked()
	n.Sequence = s.sent
	return n
}

func (c *stream) noticeLocked() *clusterpb.SessionNotice {
	if c.next == nil {
		c.next = &clusterpb.SessionNotice{}
	}
	offer(c.wake)
	return c.next
}

// Await returns when no mount but the caller's believes anything that has been pushed so far.
func (t *Table) Await(ctx context.Context, caller string) {
	type awaited struct {
		*session
		sequence uint64
		until    time.Time // a later lease comes behind the notice
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []awaited
	for _, s := range t.othersLocked(caller) {
		if s.acknowledged < s.sent {
			all = append(all, awaited{s, s.sent, s.leased})
		}
	}
	for _, a := range all {
		t.awaitLocked(ctx, a.session, a.until, func() bool { return a.acknowledged >= a.sequence })
	}
}

// awaitLocked waits without the lock until a session has answered or ended, but not beyond a time.
func (t *Table) awaitLocked(ctx context.Context, s *session, until time.Time, answered func() bool) {
	for !answered() && !s.leased.IsZero() && time.Now().Before(until) && ctx.Err() == nil {
		changed, over := t.changed, time.NewTimer(time.Until(until))
		t.mu.Unlock()
		select {
		case <-changed:
		case <-over.C:
		case <-ctx.Done():
		}
		over.Stop()
		t.mu.Lock()
	}
}

// Poll returns when all mounts have said which files they have open.
func (t *Table) Poll(ctx context.Context) {
	t.Push("", nil, nil)
	t.Await(ctx, "")
}

// Doom has no mount open a file, or any below a directory, until lift is called. It returns when they have said which
// files they have open. knows is a client that sees to that by itself; empty is none.
func (t *Table) Doom(ctx context.Context, knows string, number int64) (lift func()) {
	count := func(more int) {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.doomed[number] += more; t.doomed[number] == 0 {
			delete(t.doomed, number)
		}
		for _, s := range t.sessions {
			if more < 0 && s.stream != nil && s.stream.dooms {
				s.stream.noticeLocked()
			}
		}
	}
	count(1)
	t.Push(knows, nil, nil)
	t.Await(ctx, knows)
	return func() { count(-1) }
}
