// Package sessions is what one leader knows of the mounts: what each has been told to forget, and which files its programs have open.
//
// A mount believes what it remembers only while it has a lease. Each change is pushed to all mounts, and is answered when they have
// acknowledged it or their leases have ended. So whoever opens a file after that sees the change, without a call to the leader.
//
// Before a file loses its name it is doomed: the mounts open it no more, and say whether they have it open. If one has, the file is
// retained, and keep.go keeps its bytes until it is closed.
package sessions

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"goosefs/wire/clusterpb"
)

const (
	// Lease is how long a mount believes what it remembers after it has asked for a lease, so how long a silent one delays a change.
	Lease = 3 * time.Second
	// returnWithin is how long a new leader takes every file for open while a mount has not come to it.
	returnWithin = 10 * time.Second
	// openFor is how long the files of a silent mount stay open.
	openFor = 30 * time.Second

	mostUnsent = 1 << 16 // paths and files that wait for a mount; beyond that its stream ends, and it forgets all
)

// Leader is what a Table needs of its master.
type Leader interface {
	// Confirm returns nil if a quorum says that this master still leads.
	Confirm(ctx context.Context) error
	// Record puts the ids of the sessions into the journal, for the next leader. It is false if that is not possible now.
	Record(ctx context.Context, ids []uint64) bool
	// Retains says whether files can be retained.
	Retains() bool
}

// Table has the sessions of one leadership.
type Table struct {
	leader Leader
	closed chan struct{} // a token: a file was closed, or a session has ended

	recording sync.Mutex // held while the ids are recorded; taken before mu
	recorded  []uint64

	mu       sync.Mutex
	sessions map[uint64]*session
	doomed   map[int64]int // how often, by number
	demands  uint64        // the id of the last one
	changed  chan struct{} // closed and replaced when a session acknowledges something, or ends
}

// session is one mount. Table.mu guards it.
type session struct {
	client string
	about  about
	stream *stream        // nil: it is not connected
	leased time.Time      // until when it may believe what it remembers
	ends   time.Time      // unless it is heard of again
	open   map[int64]bool // nil: not known

	sent, acknowledged uint64
	demands            map[uint64]*demand // that it has yet to meet, by id; nil: it is known to hold nothing back
}

// stream is a connection of a session. Table.mu guards its notice.
type stream struct {
	next  *clusterpb.SessionNotice // that is to be sent; nil: none
	wake  chan struct{}            // a token: there is one
	dooms bool                     // the last notice had doomed files
	end   context.CancelFunc
}

// New makes the table of a leadership that begins now. inherited are the sessions that the leader before has recorded.
func New(leader Leader, inherited []uint64) *Table {
	t := &Table{
		leader: leader, closed: make(chan struct{}, 1), recorded: inherited,
		sessions: map[uint64]*session{}, doomed: map[int64]int{}, changed: make(chan struct{}),
	}
	for _, id := range inherited {
		t.sessions[id] = &session{leased: time.Now().Add(Lease), ends: time.Now().Add(returnWithin), demands: map[uint64]*demand{}}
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
}

func (t *Table) endLocked(id uint64) {
	s := t.sessions[id]
	if s.leased = (time.Time{}); s.stream != nil {
		s.stream.end()
	}
	delete(t.sessions, id)
	t.changedLocked()
	offer(t.closed)
}

// Record brings the journal's list of sessions up to date.
func (t *Table) Record(ctx context.Context) {
	t.recording.Lock()
	defer t.recording.Unlock()
	t.mu.Lock()
	ids := slices.Sorted(maps.Keys(t.sessions))
	t.mu.Unlock()
	if !slices.Equal(ids, t.recorded) && t.leader.Record(ctx, ids) {
		t.recorded = ids
	}
}

func (t *Table) changedLocked() {
	close(t.changed)
	t.changed = make(chan struct{})
}

func offer(token chan struct{}) {
	select {
	case token <- struct{}{}:
	default:
	}
}

// Use says whether a file is open.
type Use uint8

// The uses.
const (
	Unused  Use = iota
	Unknown     // a mount of the leader before has not come yet
	Open
)

// UseOf is what the mounts have said of a file by their last acknowledgements.
func (t *Table) UseOf(number int64) (use Use) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.sessions {
		switch {
		case s.open[number]:
			return Open
		case s.open == nil:
			use = Unknown
		}
	}
	return use
}

// OpenFiles are the numbers of all files that are known to be open.
func (t *Table) OpenFiles() (numbers []int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.sessions {
		numbers = slices.AppendSeq(numbers, maps.Keys(s.open))
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}

// Len counts the sessions.
func (t *Table) Len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.sessions)
}
