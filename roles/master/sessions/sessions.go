// Package sessions is what one leader knows of the mounts: which directories each caches, which files it has open or writes, and which
// notices it has yet to acknowledge.
//
//	serve.go      a mount's stream
//	audience.go   which mounts a change concerns
//	push.go       invalidations, and the wait for their acknowledgements
//	demand.go     what other writers of a file must publish before a patch
//	delete.go     who has a file open that is about to be removed; keep.go keeps its bytes
//	recall.go     the trees that mounts hold
//	dropped.go    the writes that mounts could not publish
//	delays.go     mounts that make others wait
//
// # Decisions
//
//   - What if a mount holds back a truncation? Before a change that it would collide with, the leader demands that the mount
//     publish it. Mounts register before they write to a file, and only those are asked. If the mount is too late, its own change fails
//     (demand.go, roles/master/patch_order.go, draft/yield.go, draft/overtaken.go).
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
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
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
