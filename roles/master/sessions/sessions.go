// Package sessions is what one leader knows of the mounts: which directories each caches, which files it has open or writes, and which
// notices it has yet to acknowledge.
//
//	sessions.go   the table, and a mount's stream
//	push.go       invalidations: which mounts a change concerns, and the wait for their acknowledgements
//	demand.go     what other writers of a file must publish before a patch, and the writes that mounts could not publish
//	keep.go       who has a file open that is about to be removed, and how its bytes are kept
//	grants.go     the trees that mounts hold
//	locks.go      the file locks that programs hold
//
// # Decisions
//
//   - What if a mount holds back a truncation? Before a change that it would collide with, the leader demands that the mount
//     publish it. Mounts register before they write to a file, and only those are asked. If the mount is too late, its own change fails
//     (demand.go, roles/master/patch.go, fuse/draft/write.go, fuse/draft/changes.go).
//
// # Who waits for whom
//
// Mounts must acknowledge a change of
//
//   - a file: if they have looked up a name in its directory, have listed that, or have the file open.
//   - a name: the same, and those that have listed the directory above, which shows its time.
//   - a directory itself: the same, and those that have used anything below it.
//
// A mount stays interested in a directory until its process ends. One that has used more than 64 subdirectories of a directory is
// interested in that whole tree, and likewise in larger trees beyond 2,048 directories. Its first use of a directory, and its first open of
// an existing file for writing, each cost one round trip to the leader.
package sessions

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc/peer"
)

const (
	// returnWithin is how long a new leader treats every file as open while a mount has not reconnected.
	returnWithin = 10 * time.Second
	// openFor is how long the files of a silent mount stay open.
	openFor = 30 * time.Second

	maxUnsent = 1 << 16 // paths and files that wait for a mount; beyond that its stream ends, and it drops its caches
)

// Leader is what a Table needs of its master.
type Leader interface {
	// Confirm returns nil if a quorum confirms that this master still leads.
	Confirm(ctx context.Context) error
	// RecordSessions puts the ids of the sessions into the journal, for the next leader. It reports whether that was possible.
	RecordSessions(ctx context.Context, ids []uint64) bool
}

// Table has the sessions of one leadership.
//
// A mount trusts its caches only while it has a lease. A change is pushed to the mounts that it concerns, and is answered when each has
// acknowledged it or its lease has ended. So whoever opens a file after that sees the change, without a call to the leader.
//
// Invariants:
//
//   - A mount subscribes to a directory before it asks about it, and registers as a writer before it opens a file for writing. So a
//     change is either in the answer that the mount gets, or pushed to it.
//   - A session that has not reconnected to this leader yet is concerned by everything.
//   - A stream delivers in order, and a lease is granted behind all earlier notices.
//   - No change looks at the sessions that it does not concern.
//
// Lock order: recording, then mu. Nothing waits with mu held.
type Table struct {
	leader Leader
	log    *slog.Logger
	closed chan struct{} // a token: a file was closed, or a session has ended

	recording chan struct{} // a semaphore, held while the ids are recorded
	recorded  []uint64

	mu       sync.Mutex
	sessions map[uint64]*session
	clients  index[string]
	absent   map[*session]bool // inherited, and not reconnected yet
	open     index[int64]      // by file number
	drops    []*drop           // oldest first

	audience
	writers
	deletes
}

// session is one mount. Table.mu guards it.
type session struct {
	id     uint64
	client string
	about  about
	stream *stream   // nil: it is not connected
	leased time.Time // until when it may trust its caches; zero: it has ended
	ends   time.Time // unless it reports again

	open, writing map[int64]bool // by file number; nil: it is absent

	sent, acknowledged uint64
	demands            map[uint64]*demand // that it has yet to meet, by id; nil: it is read-only
	progress           chan struct{}      // closed when it answers or ends; nil: nobody waits
	delays             delays
}

// stream is a connection of a session. Table.mu guards its notice.
type stream struct {
	next *clusterpb.SessionNotice // that is to be sent; nil: none
	wake chan struct{}            // a token: there is one
	end  context.CancelFunc
}

// index maps a key to a set of sessions.
type index[K comparable] map[K]map[*session]bool

func (x index[K]) add(key K, s *session) {
	if x[key] == nil {
		x[key] = map[*session]bool{}
	}
	x[key][s] = true
}

func (x index[K]) remove(key K, s *session) {
	delete(x[key], s)
	if len(x[key]) == 0 {
		delete(x, key)
	}
}

// New makes the table of a leadership that begins now. inherited are the sessions that the previous leader has recorded.
func New(leader Leader, inherited []uint64, log *slog.Logger) *Table {
	t := &Table{
		leader: leader, log: log, closed: make(chan struct{}, 1), recording: make(chan struct{}, 1), recorded: inherited,
		sessions: map[uint64]*session{}, clients: index[string]{}, absent: map[*session]bool{}, open: index[int64]{},
		writers: writers{writing: index[int64]{}, creators: map[int64]creator{}, patches: map[int64][]patch{}},
		deletes: deletes{deleting: map[int64]int{}, blocked: map[*stream]bool{}},
	}
	for _, id := range inherited {
		s := &session{id: id, leased: time.Now().Add(wire.SessionLease), ends: time.Now().Add(returnWithin), demands: map[uint64]*demand{}}
		t.sessions[id], t.absent[s] = s, true
	}
	return t
}

// Run ends the sessions that have been silent for too long, until ctx ends.
func (t *Table) Run(ctx context.Context) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case now := <-tick.C:
			t.expire(now)
			t.Record(ctx)
		case <-ctx.Done():
			return
		}
	}
}

func (t *Table) expire(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, s := range t.sessions {
		if now.After(s.ends) {
			t.endLocked(id)
		}
	}
	maps.DeleteFunc(t.creators, func(_ int64, c creator) bool { return now.After(c.until) })
}

func (t *Table) endLocked(id uint64) {
	s := t.sessions[id]
	s.leased = time.Time{}
	t.unlinkLocked(s)
	delete(t.sessions, id)
	s.wakeLocked()
	offer(t.closed)
}

// unlinkLocked ends a session's stream, and takes the session out of all indexes.
func (t *Table) unlinkLocked(s *session) {
	if s.stream != nil {
		s.stream.end()
	}
	for number := range s.open {
		t.open.remove(number, s)
	}
	for number := range s.writing {
		t.writing.remove(number, s)
	}
	t.clients.remove(s.client, s)
	t.subscriptions.Remove(s)
	delete(t.absent, s)
}

// Record brings the journal's list of sessions up to date.
func (t *Table) Record(ctx context.Context) {
	t.recording <- struct{}{}
	defer func() { <-t.recording }()
	t.mu.Lock()
	ids := slices.Sorted(maps.Keys(t.sessions))
	t.mu.Unlock()
	if !slices.Equal(ids, t.recorded) && t.leader.RecordSessions(ctx, ids) {
		t.recorded = ids
	}
}

// wakeLocked wakes those who wait for the session.
func (s *session) wakeLocked() {
	if s.progress != nil {
		close(s.progress)
		s.progress = nil
	}
}

func offer(token chan struct{}) {
	select {
	case token <- struct{}{}:
	default:
	}
}

// Len counts the sessions.
func (t *Table) Len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.sessions)
}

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

// about is what a mount reports of itself, for people.
type about struct{ host, point, release string }

// maxText is how many characters of each text are kept.
const maxText = 256

// aboutOf reads the first report of a mount. One that names no host is known by its address.
func aboutOf(ctx context.Context, first *clusterpb.SessionReport) about {
	cut := func(text string) string {
		runes := []rune(text[:min(len(text), 4*maxText)])
		return string(runes[:min(len(runes), maxText)])
	}
	a := about{cut(first.GetHost()), cut(first.GetPoint()), cut(first.GetRelease())}
	if p, ok := peer.FromContext(ctx); ok && p.Addr != nil && a.host == "" {
		host, _, _ := net.SplitHostPort(p.Addr.String())
		a.host = cmp.Or(host, p.Addr.String())
	}
	return a
}

// List describes the mounts that have connected to this leader, by host and mount point.
func (t *Table) List() (list []*clusterpb.MountSession) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	for _, s := range t.sessions {
		if s.open != nil {
			list = append(list, &clusterpb.MountSession{
				Host: s.about.host, Point: s.about.point, Release: s.about.release, Connected: s.stream != nil, OpenFiles: int64(len(s.open)),
				RecentDelayMs: s.delays.recent(now).Milliseconds(), TotalDelayMs: s.delays.total.Milliseconds(), Silent: s.stream != nil && !now.Before(s.leased),
			})
		}
	}
	slices.SortFunc(list, func(a, b *clusterpb.MountSession) int {
		return cmp.Or(cmp.Compare(a.GetHost(), b.GetHost()), cmp.Compare(a.GetPoint(), b.GetPoint()))
	})
	return list
}
