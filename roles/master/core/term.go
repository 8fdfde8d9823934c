package core

import (
	"context"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/metastore"
	"goosefs/roles/daemon/metrics"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/sessions"
	"goosefs/roles/master/writeback"
)

// leadership is the time during which this master leads, if it does.
type leadership struct {
	mu struct {
		sync.Mutex
		term *Term // nil: this master does not lead
	}
}

// Term is one leadership.
type Term struct {
	number uint64
	Ctx    context.Context // ends with it
	end    context.CancelFunc
	reap   chan struct{} // a token: there is something to reap
	ready  bool          // the root is mounted; guarded by the lock of leadership
	Locks  *sessions.LockTable
	began  time.Time
	Cuts   UnansweredCuts

	Rivals rivalCuts
	async  asyncFiles

	Recalls  *sessions.Recalls
	unpushed sessions.Unpushed

	Writeback     *writeback.Log
	Keeper        *sessions.Keeper
	Refresher     *metasync.Refresher
	Hints         *metasync.Hints
	QueueFailures metasync.EventFailures
}

// Leads gives the leadership, once its master can answer for the namespace; until then, and if this master does not
// lead, an error that sends callers elsewhere.
func (co *Core) Leads() (*Term, error) {
	co.leadership.mu.Lock()
	t := co.leadership.mu.term
	ready := t != nil && t.ready
	co.leadership.mu.Unlock()
	switch {
	case t == nil && co.LeaderAddress() != co.Options.Address:
		return nil, co.NotLeader()
	case !ready: // also between the election and the start of the term
		return nil, wire.SafeMode()
	}
	return t, nil
}

// Confirm returns when what the store says is the newest that anybody was told. It refuses on a master that does
// not lead, and ends when leadership does.
func (co *Core) Confirm(ctx context.Context) error {
	t, err := co.Leads()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(t.Ctx, cancel)()
	err = co.Raft.ReadIndex(ctx)
	if err != nil && t.Ctx.Err() != nil {
		return co.NotLeader()
	}
	return co.Redirect(err)
}

func (co *Core) BeginTerm(number uint64) *Term {
	wait := sessions.LockWait(number, co.Options.NewMountsOnly && len(co.Store.Sessions()) == 0)
	co.Log.Info("leading", "term", number, "locksWait", wait)
	t := &Term{number: number, reap: make(chan struct{}, 1), Locks: sessions.NewLockTable(number, wait, lockJournal{co.Store, co}), began: time.Now()}
	t.Ctx, t.end = context.WithCancel(co.ctx)
	t.Keeper = co.newKeeper()
	t.Recalls = co.newRecalls(t)
	t.Refresher, t.Hints = co.Metadata.NewRefresher(), co.newHints()
	t.Writeback = co.newWriteback(t.Ctx, t.Keeper)
	co.leadership.mu.Lock()
	defer co.leadership.mu.Unlock()
	co.leadership.mu.term = t
	return t
}

// CurrentTerm is the leadership, whether its master can answer for the namespace yet or not; nil if it does not lead.
func (co *Core) CurrentTerm() *Term {
	co.leadership.mu.Lock()
	defer co.leadership.mu.Unlock()
	return co.leadership.mu.term
}

// EndTerm ends what only a leader may do.
func (co *Core) EndTerm() {
	co.leadership.mu.Lock()
	t := co.leadership.mu.term
	co.leadership.mu.term = nil
	co.leadership.mu.Unlock()
	if t != nil {
		t.end()
	}
}

// Reap finishes the removal of large trees, piece by piece.
func (co *Core) Reap(t *Term) {
	t.wakeReaper()
	for {
		select {
		case <-t.reap:
		case <-t.Ctx.Done():
			return
		}
		// While there is more, its result wakes the reaper again.
		if _, err := co.Propose(t.Ctx, metastore.Reap{Header: co.Header()}); err != nil {
			if !retry.Sleep(t.Ctx, time.Second) {
				return
			}
			t.wakeReaper()
		}
	}
}

func (t *Term) wakeReaper() {
	select {
	case t.reap <- struct{}{}:
	default:
	}
}

// TermContext returns a context that ends with the leadership, or why this master cannot answer.
func (co *Core) TermContext() (context.Context, error) {
	t, err := co.Leads()
	if err != nil {
		return nil, err
	}
	return t.Ctx, nil
}

// MarkReady ends the safe mode of a leadership.
func (co *Core) MarkReady(t *Term) {
	t.Locks.Start(time.Now())
	co.leadership.mu.Lock()
	defer co.leadership.mu.Unlock()
	t.ready = true
}

// SessionMetrics exports what the leader knows of the FUSE mounts.
func (t *Term) SessionMetrics(p *metrics.Page) {
	type mount struct{ host, point string }
	delays := map[mount]int64{} // a mount that has been made anew shares its labels with the old session
	for _, s := range t.Keeper.Table.List() {
		if s.GetTotalDelayMs() > 0 {
			delays[mount{s.GetHost(), s.GetPoint()}] += s.GetTotalDelayMs()
		}
	}
	for m, ms := range delays {
		p.Counter("goosefs_sessions_delay_seconds_total", "Time for which changes of other clients have waited for a slow or silent FUSE mount.",
			float64(ms)/1000, "host", m.host, "point", m.point)
	}
	p.Gauge("goosefs_sessions", "FUSE mounts that have a session.", float64(t.Keeper.Table.Len()))
	recalled, revoked := t.Recalls.Counts()
	p.Counter("goosefs_sessions_recalls_total", "Trees that were recalled from the mounts that held them.", float64(recalled))
	p.Counter("goosefs_sessions_revocations_total", "Trees that were taken from mounts which did not answer a recall.", float64(revoked))
	p.Counter("goosefs_sessions_rival_cuts_total", "Times that a host which wrote a whole file cut off the rest of another host's version.", float64(t.Rivals.count.Load()))
	p.Counter("goosefs_sessions_rival_cut_bytes_total", "Bytes that were cut off so.", float64(t.Rivals.bytes.Load()))
}

// TermNumber is the raft term in which this master leads; 0 if it does not.
func (co *Core) TermNumber() uint64 {
	if t := co.CurrentTerm(); t != nil {
		return t.number
	}
	return 0
}

// lockJournal is a [sessions.LockJournal].
type lockJournal struct {
	*metastore.Store
	core *Core
}

// RecordLockLeases logs the ids of the leases.
func (j lockJournal) RecordLockLeases(ctx context.Context, sessions []uint64) error {
	_, err := j.core.ProposeReserved(ctx, metastore.SetLockLeases{Header: j.core.Header(), IDs: sessions})
	return err
}

// holdLocks refuses a change that was made under locks which its mount has lost. Otherwise the mount keeps them until release is called.
func (co *Core) holdLocks(ctx context.Context, c writeback.Change) (release func(), err error) {
	session := wire.LockLeaseOf(ctx)
	if session == 0 || c.Repeated {
		return func() {}, nil
	}
	t, err := co.Leads()
	if err != nil {
		return nil, err
	}
	release, held := t.Locks.Hold(session, time.Now())
	if !held {
		return nil, metastore.NewError("write", c.Path, syscall.ENOLCK, "%s was written under a lock that its host has lost", c.Path)
	}
	return release, nil
}
