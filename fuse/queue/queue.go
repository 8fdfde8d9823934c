package queue

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"
)

// Policy says when the call that makes a change returns.
type Policy uint8

// The policies.
const (
	Committed Policy = iota // the masters have it
	Synced                  // the journal is synced. That is as durable if the masters have theirs on the same disk
	Lazy                    // it is in the queue
)

// ErrNotQueued says that nothing has happened, and that the caller has to ask the masters.
var ErrNotQueued = errors.New("the change is not queued")

// ErrUnsent says that a mount has ended with changes in its queue that it has acknowledged.
var ErrUnsent = errors.New("the masters lack changes of the mount; the next writable mount with the same drafts folder sends them")

// Change is one of the queue's changes.
type Change = clusterpb.QueuedChange

// Options say how a queue works. All hooks may be nil.
type Options struct {
	Policy Policy
	Dir    string           // of the journal; empty: there is none, and the policy is [Committed]
	Writes client.WriteType // the mount's default
	Log    *slog.Logger

	// AnnounceAfter is how long a tentative change may wait; 100 ms by default.
	AnnounceAfter time.Duration

	// Subscribe returns when the mount hears of the changes in a tree.
	Subscribe func(ctx context.Context, dir string) error
	// CatchUp returns when the mount has heard of all that the leader has pushed so far.
	CatchUp func(context.Context)
	// History returns that of the masters. By default they are asked.
	History func(context.Context) (history.Name, error)
	// Undo is given the paths of changes that the mount has shown, and that have not happened. It must not wait.
	Undo func(paths []string)
	// Parked reports changes that are kept aside.
	Parked func(Parked)
}

// Bounds of a queue. It must drain well within a recall.
const (
	mostBytes   = 4 << 20
	mostPending = 2048
	recordSlack = 8 << 10 // more than a record takes besides its content
)

// Queue holds the changes of one mount that the masters do not have yet.
//
// Invariants:
//
//   - Changes have rising sequences, and reach the journal and the masters in that order.
//   - A change is checked, journaled and applied to the mount's table in one step. So a call that passes the barrier afterwards comes behind it.
//   - A change is added only in a tree that is held, and a tree is released only behind its last change.
//   - A change leaves the queue when the masters have applied or refused it, and in no other way.
//
// mu comes before the lock of the table of names. Nothing waits for the masters or syncs with it held.
type Queue struct {
	options Options
	id      uint64
	masters clusterpb.QueuesClient
	ctx     context.Context // ends with [Queue.Close]
	cancel  context.CancelFunc
	losses  *losses
	wake    chan struct{} // a token for the sender

	opening sync.Mutex // held while the journal is made; before mu

	mu       sync.Mutex
	earlier  []*Queue     // of processes before, until they have ended
	history  history.Name // that a recovered queue is of, until that has been checked
	journal  *journal     // nil: there is none yet
	pending  []*entry
	bytes    int              // of all changes since the queue was empty
	last     uint64           // sequence of the newest change
	sent     uint64           // of the last one that has been in a list
	wanted   uint64           // of the last one that somebody waits for
	number   uint64           // of the last list
	trees    map[string]*tree // by path
	caller   Caller
	sending  bool // the sender runs
	closing  bool
	failure  error         // of the last try to send
	failures int           // so far
	progress chan struct{} // closed and replaced after each try
}

// entry is a change in the queue.
type entry struct {
	*Change
	added time.Time
	// A tentative change makes a file that is still open. Nothing is promised of it before its close.
	tentative bool
	// An acknowledged change returns before the masters have it. If they refuse it, it is parked.
	acknowledged bool
	// open says that a program has the file that the change makes, whatever becomes of this change.
	open bool
	err  error // why it has left the queue; nil if it was applied
	// damage, in a recovered queue, says why the change cannot be sent. Without a kind it stands for those that cannot be read.
	damage error
}

// Caller is what the masters make of the mount's user.
type Caller struct {
	User, Group  string
	Superuser    bool
	TakesContent bool
}

// New returns an empty queue, and orders the calls of a client behind it. The client must be the mount's own, and not in use yet.
func New(fs *client.FS, o Options) *Queue {
	var id [8]byte
	rand.Read(id[:])
	q := newQueue(fs, o, binary.BigEndian.Uint64(id[:])|1)
	q.masters = clusterpb.NewQueuesClient(fs.OrderBehind(q))
	return q
}

func newQueue(fs *client.FS, o Options, id uint64) *Queue {
	o.AnnounceAfter = cmp.Or(o.AnnounceAfter, announceAfter)
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.History == nil {
		o.History = fs.History
	}
	if o.Dir == "" {
		o.Policy = Committed
	}
	q := &Queue{options: o, id: id, losses: &losses{}, wake: make(chan struct{}, 1), trees: map[string]*tree{}, progress: make(chan struct{})}
	q.ctx, q.cancel = context.WithCancel(client.WithDefaultWriteType(context.Background(), cmp.Or(o.Writes, client.AsyncThrough)))
	return q
}

// Request is a change that is to be made.
type Request struct {
	Within string // a directory at or above all that it changes
	Bytes  int    // of its content
	// Plan checks the change, and reports whether it can be queued. It must not wait.
	Plan func(View) (Plan, bool)
	Done func() // follows Plan, and Apply if that is called
}

// View is what a plan may know of the queue.
type View struct {
	Caller
	Filling bool // several files have been made in the tree
	pending []*entry
	after   uint64 // changes up to this one cannot be amended
}

// Plan is a change that has been checked.
type Plan struct {
	Change    *Change
	Amends    bool // it takes the place of the change that [View.Amendable] has returned
	Tentative bool
	Apply     func() // shows it to the mount's programs. It must not wait
}

// Do adds a change, and returns as the policy says. With any error but [ErrNotQueued] the change may still happen.
func (q *Queue) Do(ctx context.Context, r Request) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.heldLocked(r.Within) != nil && len(q.pending) > 0 && (q.bytes+r.Bytes+recordSlack > mostBytes || len(q.pending) >= mostPending) {
		if err := q.awaitLocked(ctx, q.last); err != nil {
			return err
		}
	}
	e := q.addLocked(r)
	switch {
	case e == nil:
		return ErrNotQueued
	case e.tentative:
		return nil
	case q.options.Policy == Lazy:
		q.journal.promise(e.GetSequence())
		return nil
	case q.options.Policy == Synced && q.syncLocked(e.GetSequence()):
		return nil
	}
	if err := q.awaitLocked(ctx, e.GetSequence()); err != nil {
		return err
	}
	if e.err != nil && !e.acknowledged && !e.open { // the masters' own answer is the better one
		return ErrNotQueued
	}
	return e.err
}

// addLocked returns nil if the change cannot be queued.
func (q *Queue) addLocked(r Request) *entry {
	t := q.heldLocked(r.Within)
	if t == nil || q.journal == nil && q.options.Dir != "" {
		return nil
	}
	defer r.Done()
	p, ok := r.Plan(View{q.caller, t.filling(), q.pending, max(q.sent, q.wanted)})
	if !ok {
		return nil
	}
	e := &entry{Change: p.Change, added: time.Now(), tentative: p.Tentative, acknowledged: !p.Tentative && q.options.Policy != Committed, open: p.Tentative || p.Amends}
	e.Sequence = q.last + 1
	if len(q.pending) == 0 {
		q.bytes = 0
		q.journal.rewind()
	}
	amended, cancels := -1, uint64(0)
	if p.Amends {
		amended = creationOf(q.pending, e.GetId())
		cancels, e.added = q.pending[amended].GetSequence(), q.pending[amended].added
	}
	size, err := q.journal.append(record{e.Change, cancels, e.acknowledged})
	if err != nil {
		q.options.Log.Warn("cannot write the queue of changes", "dir", q.options.Dir, "err", err)
		q.recallAllLocked()
		return nil
	}
	if p.Amends {
		q.pending = slices.Delete(q.pending, amended, amended+1)
	} else if e.GetKind() == clusterpb.QueuedChange_CREATE {
		t.files++
	}
	wasIdle := !slices.ContainsFunc(q.pending, func(other *entry) bool { return e.tentative || !other.tentative })
	q.pending, q.last, q.bytes, t.used = append(q.pending, e), e.GetSequence(), q.bytes+size, time.Now()
	p.Apply()
	if wasIdle && (e.tentative && !p.Amends || !e.tentative && q.options.Policy != Committed) { // or the sender's timer runs, or the caller is about to wake it
		q.kickLocked()
	}
	return e
}

// syncLocked reports whether the journal has a change on its disk. It gives up the lock meanwhile.
func (q *Queue) syncLocked(sequence uint64) bool {
	j := q.journal
	q.mu.Unlock()
	err := j.sync(sequence)
	q.mu.Lock()
	if err != nil && j == q.journal {
		q.options.Log.Warn("cannot sync the queue of changes", "dir", q.options.Dir, "err", err)
		q.recallAllLocked()
	}
	return err == nil
}

// Sync returns when all changes so far are durable. It fails if those of a file were refused, and once after a change of that file, or in that
// directory, has been parked. It also fails if changes are parked while it waits.
func (q *Queue) Sync(ctx context.Context, number int64) error {
	before := q.losses.lastParked()
	if err := q.awaitEarlier(ctx); err != nil {
		return err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if synced := len(q.pending) == 0 || q.options.Policy == Synced && q.syncLocked(q.last); !synced {
		if err := q.awaitLocked(ctx, q.last); err != nil {
			return err
		}
	}
	err := cmp.Or(q.losses.takeUnreported(number), q.losses.of(number))
	if last := q.losses.lastParked(); last != before {
		return last
	}
	return err
}

// Unsent returns how many changes have returned to their programs, and are not at the masters.
func (q *Queue) Unsent() (n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, e := range q.pending {
		if e.acknowledged {
			n++
		}
	}
	return n
}

// Failure returns why a change that has made or written a file was not applied, if that is so.
func (q *Queue) Failure(number int64) error { return q.losses.of(number) }

// Forget ends the failure of a file.
func (q *Queue) Forget(number int64) { q.losses.forget(number) }

// releaseWait is how long a queue without changes tries to release its trees when it is closed.
const releaseWait = 2 * time.Second

// Close sends all changes and releases all trees. If it fails, the journal stays for the next process.
func (q *Queue) Close(ctx context.Context) error {
	err := q.awaitEarlier(ctx)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closing = true
	q.recallAllLocked()
	err = cmp.Or(q.awaitLocked(ctx, q.last), err)
	releasing, stop := context.WithTimeout(ctx, releaseWait)
	defer stop()
	if err == nil {
		_ = q.untilLocked(releasing, func() bool { return !q.sending }) // or the leader takes them when they are needed
	}
	q.abandonLocked()
	return err
}

// Abandon ends the queue at once, as the death of its process would.
func (q *Queue) Abandon() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.abandonLocked()
}

func (q *Queue) abandonLocked() {
	q.closing = true
	q.cancel()
	for _, e := range q.earlier {
		e.Abandon()
	}
	for _, t := range q.trees {
		t.state = recalled
	}
	q.journal.close(len(q.pending) == 0)
	q.journal = nil
	q.failLocked(errClosed)
}
