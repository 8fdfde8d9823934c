package sessions

import (
	"context"
	"hash/crc32"
	"maps"
	"path"
	"slices"
	"time"

	"goosefs/internal/wire"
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

// audience finds the mounts that a change concerns.
//
// Subscriptions are by path, but a mount keeps what it has cached below a directory when that is moved. So during a move a change at the
// new path also goes to the subscribers of the old one, and afterwards they are subscribed to the new tree.
//
// A mount learns that a name is a directory only from the answer, and subscribes to that directory afterwards. The times in the answer may
// be out of date by then. So the table numbers the changes of names, and tells a mount whether it has missed one since a number.
type audience struct {
	subscriptions wire.SubscriptionIndex[*session]
	moves         []*move // under way

	nameChanges uint64
	lastChange  [1 << 12]uint64 // by the hash of a subscription that covers it. A collision only makes a mount ask again
}

type move struct{ from, to string }

// maxAliases bounds the paths that moves give to one path. Beyond it, all mounts are concerned.
const maxAliases = 64

// aliases returns a path, and the paths by which mounts may still know it or a part of its tree.
func (a *audience) aliases(p string) []string {
	all := []string{p}
	for i := 0; i < len(all); i++ {
		for _, m := range a.moves {
			rest, below := wire.RelativePath(all[i], m.to)
			if !below {
				if _, above := wire.RelativePath(m.to, all[i]); !above {
					continue
				}
				rest = ""
			}
			if alias := path.Join(m.from, rest); !slices.Contains(all, alias) {
				all = append(all, alias)
			}
		}
		if len(all) > maxAliases {
			return []string{"/"}
		}
	}
	return all
}

// concernedLocked returns the sessions that may have cached something at or below the paths, or that have one of the files open.
func (t *Table) concernedLocked(paths []string, files []int64) map[*session]bool {
	found := maps.Clone(t.absent)
	for _, p := range paths {
		for _, alias := range t.aliases(p) {
			t.subscriptions.Affected(alias, found)
		}
	}
	for _, number := range files {
		maps.Copy(found, t.open[number])
	}
	return found
}

// changeTimes records that a directory has new times because of its entries, and finds the sessions that have them from a listing.
func (a *audience) changeTimes(dir string, found map[*session]bool) {
	a.nameChanges++
	for _, alias := range a.aliases(dir) {
		listing := wire.Subscription{Dir: path.Dir(alias), Scope: wire.ScopeListing}
		a.subscriptions.Covering(listing, found)
		*a.lastChangeOf(listing) = a.nameChanges
		*a.lastChangeOf(wire.Subscription{Dir: alias, Scope: wire.ScopeEntries}) = a.nameChanges
	}
}

func (a *audience) lastChangeOf(sub wire.Subscription) *uint64 {
	hash := crc32.ChecksumIEEE([]byte(sub.Dir)) + uint32(sub.Scope)
	return &a.lastChange[hash%uint32(len(a.lastChange))]
}

// subscribe adds the subscriptions of a report. It reports whether they have missed a change since the number in the report.
func (a *audience) subscribe(s *session, r *clusterpb.SessionReport) (missed bool) {
	for _, m := range r.GetSubscribe() {
		sub := wire.Subscription{Dir: path.Clean("/" + string(m.GetDirectory())), Scope: wire.ScopeTree} // also for an unknown scope
		if scope := m.GetScope(); scope == clusterpb.Subscription_ENTRIES || scope == clusterpb.Subscription_LISTING {
			sub.Scope = wire.SubscriptionScope(scope)
		}
		a.subscriptions.Add(s, sub)
		missed = missed || r.Since != nil && *a.lastChangeOf(sub) > r.GetSince()
	}
	return missed
}

// Move is called before a rename is proposed, and done after it has been pushed, whatever its outcome. The paths are clean.
func (t *Table) Move(from, to string) (done func()) {
	m := &move{from, to}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.moves = append(t.moves, m)
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.moves = slices.DeleteFunc(t.moves, func(other *move) bool { return other == m })
		followers := map[*session]bool{}
		for _, alias := range t.aliases(from) {
			t.subscriptions.Inside(alias, followers)
		}
		for s := range followers {
			t.subscriptions.Add(s, wire.Subscription{Dir: to, Scope: wire.ScopeTree})
		}
	}
}

// onlySessionLocked returns the session of a client; nil if it has none, or several.
func (t *Table) onlySessionLocked(client string) *session {
	if own := t.clients[client]; client != "" && len(own) == 1 {
		for s := range own {
			return s
		}
	}
	return nil
}

// Concerns reports whether a mount may have cached something at or below a path.
func (t *Table) Concerns(p string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.concernedLocked([]string{p}, nil)) > 0
}

const (
	minDelay    = 250 * time.Millisecond // a shorter wait is the normal cost of sharing
	delayWindow = 25 * time.Second       // a delay is recent for one or two of these
	warnEvery   = time.Minute
)

// delays is the time for which changes of other clients have waited for one mount. Waits that overlap count once.
type delays struct {
	total             time.Duration
	current, previous time.Duration // in the window that began at began, and in the one before it
	began             time.Time
	counted           time.Time // the end of the last wait
	warned            time.Time
}

// advance begins a new window if the current one is over.
func (d *delays) advance(now time.Time) {
	switch age := now.Sub(d.began); {
	case age >= 2*delayWindow:
		d.previous, d.current, d.began = 0, 0, now
	case age >= delayWindow:
		d.previous, d.current, d.began = d.current, 0, d.began.Add(delayWindow)
	}
}

func (d *delays) add(began, now time.Time) {
	d.advance(now)
	wait := min(now.Sub(began), now.Sub(d.counted))
	d.total, d.current, d.counted = d.total+wait, d.current+wait, now
}

func (d *delays) recent(now time.Time) time.Duration {
	d.advance(now)
	return d.previous + d.current
}

// recordDelayLocked is called when a wait for a session ends. The wait for one that has yet to find this leader is not its fault.
func (t *Table) recordDelayLocked(s *session, began time.Time) {
	now := time.Now()
	if now.Sub(began) < minDelay || s.open == nil {
		return
	}
	s.delays.add(began, now)
	if now.Sub(s.delays.warned) >= warnEvery {
		s.delays.warned = now
		t.log.Warn("a mount delays the changes of other clients", "host", s.about.host, "point", s.about.point,
			"waited", now.Sub(began).Round(time.Millisecond), "connected", s.stream != nil)
	}
}
