package sessions

import (
	"context"
	"path"
	"slices"
	"time"

	"goosefs/internal/wire/clusterpb"
)

// Change is what mounts must drop from their caches.
type Change struct {
	Paths []string // as in [clusterpb.SessionNotice]
	Files []int64  // numbers

	Changed []string // the clean paths that have changed, with all below them. They choose the mounts, and are not sent
	InPlace bool     // no name has come or gone, so the directories of those paths keep their times
	Except  string   // a client that knows of the change; empty: none
}

// Pending are the acknowledgements that a push waits for.
type Pending []acknowledgement

type acknowledgement struct {
	session  *session
	sequence uint64
	until    time.Time // a later lease comes behind the notice
}

// Push notifies the mounts that a change concerns.
func (t *Table) Push(c Change) Pending {
	t.mu.Lock()
	defer t.mu.Unlock()
	concerned := t.concernedLocked(c.Changed, c.Files)
	if !c.InPlace {
		for _, p := range c.Changed {
			t.changeTimes(path.Dir(p), concerned)
		}
	}
	delete(concerned, t.onlySessionLocked(c.Except))
	return notifyLocked(concerned, c.Paths, c.Files)
}

// Unacknowledged returns what the mounts that a path concerns have been sent, and have yet to acknowledge.
func (t *Table) Unacknowledged(p string) (pending Pending) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for s := range t.concernedLocked([]string{p}, nil) {
		if s.acknowledged < s.sent {
			pending = append(pending, acknowledgement{s, s.sent, s.leased})
		}
	}
	return pending
}

// Fence sends a marker to one session, behind all that has been pushed to it.
func (t *Table) Fence(id uint64, marker string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.sessions[id]; s != nil {
		notifyLocked(map[*session]bool{s: true}, []string{marker}, nil)
	}
}

func notifyLocked(sessions map[*session]bool, paths []string, files []int64) (pending Pending) {
	for s := range sessions {
		if n := s.noticeLocked(); len(n.Paths)+len(n.Files) > maxUnsent {
			s.stream.end()
		} else {
			n.Paths, n.Files = appendPaths(n.Paths, paths), append(n.Files, files...)
		}
		pending = append(pending, acknowledgement{s, s.sent, s.leased})
	}
	return pending
}

// appendPaths joins two invalidations. A directory that follows one of its entries would lose its meaning, so it is repeated.
func appendPaths(to, paths []string) []string {
	if len(to) > 0 && len(paths) > 0 && paths[0] == path.Dir(to[len(to)-1]) {
		to = append(to, paths[0])
	}
	return append(to, paths...)
}

// noticeLocked returns the next notice, which the session has to acknowledge. Without a stream it is lost, and the mount drops its caches.
func (s *session) noticeLocked() *clusterpb.SessionNotice {
	s.sent++
	if s.stream == nil {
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

// Await returns when the mounts have acknowledged a push, or their leases have ended. It does not wait for the caller's own mount.
func (t *Table) Await(ctx context.Context, caller string, pending Pending) {
	t.mu.Lock()
	defer t.mu.Unlock()
	own := t.onlySessionLocked(caller)
	for _, a := range slices.DeleteFunc(pending, func(a acknowledgement) bool { return a.session == own }) {
		began := time.Now()
		t.awaitLocked(ctx, a.session, a.until, func() bool { return a.session.acknowledged >= a.sequence })
		t.recordDelayLocked(a.session, began)
	}
}

// awaitLocked waits without the lock until a session has answered or ended, but not beyond a time.
func (t *Table) awaitLocked(ctx context.Context, s *session, until time.Time, answered func() bool) {
	for !answered() && !s.leased.IsZero() && time.Now().Before(until) && ctx.Err() == nil {
		if s.progress == nil {
			s.progress = make(chan struct{})
		}
		progress, timeout := s.progress, time.NewTimer(time.Until(until))
		t.mu.Unlock()
		select {
		case <-progress:
		case <-timeout.C:
		case <-ctx.Done():
		}
		timeout.Stop()
		t.mu.Lock()
	}
}
