package master

import (
	"context"
	"strings"
	"sync"
	"time"

	"goosefs/metastore"
	"goosefs/raftlog"
	"goosefs/roles/master/internal/claims"
	"goosefs/roles/master/internal/events"
	"goosefs/roles/master/internal/refresh"
	"goosefs/roles/master/internal/sessions"
	"goosefs/roles/master/internal/writeback"
	"goosefs/secrets"
	"goosefs/wire"
)

// leadership is the time during which this master leads, if it does.
type leadership struct {
	mu struct {
		sync.Mutex
		term *term // nil: this master does not lead
	}
}

// term is one leadership.
type term struct {
	ctx   context.Context // ends with it
	end   context.CancelFunc
	reap  chan struct{} // a token: there is something to reap
	ready bool          // the root is mounted; guarded by the lock of leadership
	locks *fileLocks
	began time.Time
	cuts  unansweredCuts

	rivals rivalCuts

	claims func() *claims.Table // only when it is ready

	writeback *writeback.Log
	keeper    *sessions.Keeper
	refresher *refresh.Refresher
	hints     *events.Hints
}

// leads gives the leadership, once its master can answer for the namespace; until then, and if this master does not
// lead, an error that sends callers elsewhere.
func (m *Master) leads() (*term, error) {
	m.leadership.mu.Lock()
	t := m.leadership.mu.term
	ready := t != nil && t.ready
	m.leadership.mu.Unlock()
	switch {
	case t == nil:
		return nil, wire.NotLeader(m.leaderAddress())
	case !ready:
		return nil, wire.SafeMode()
	}
	return t, nil
}

// linearize returns when what the store says is the newest that anybody was told. It refuses on a master that does
// not lead, and ends when leadership does.
func (m *Master) linearize(ctx context.Context) error {
	t, err := m.leads()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(t.ctx, cancel)()
	err = m.raft.ReadIndex(ctx)
	if err != nil && t.ctx.Err() != nil {
		return wire.NotLeader(m.leaderAddress())
	}
	return m.notLeading(err)
}

// watchLeadership begins and ends leaderships.
func (m *Master) watchLeadership() {
	var known raftlog.Role
	for {
		role, changed := m.raft.Watch()
		if role.Ended || m.ctx.Err() != nil {
			m.endTerm()
			return
		}
		if role.Leading != known.Leading || role.Leading && role.Term != known.Term {
			m.endTerm()
			if role.Leading {
				t := m.beginTerm(role.Term)
				m.wg.Go(func() { m.runLeader(t) })
			} else {
				m.log.Info("not leading", "term", role.Term, "leader", m.leaderAddress())
			}
			known = role
		}
		select {
		case <-changed:
		case <-m.ctx.Done():
		}
	}
}

func (m *Master) beginTerm(number uint64) *term {
	wait := locksWait(number, m.options.NewMountsOnly && len(m.store.Sessions()) == 0)
	m.log.Info("leading", "term", number, "locksWait", wait)
	t := &term{reap: make(chan struct{}, 1), locks: newFileLocks(number, time.Now().Add(wait)), began: time.Now()}
	t.ctx, t.end = context.WithCancel(m.ctx)
	t.claims = sync.OnceValue(func() *claims.Table { return m.claimsOf(t) })
	t.keeper = m.newKeeper()
	t.refresher, t.hints = m.newRefresher(), m.newHints()
	t.writeback = m.newWriteback(t.ctx, t.keeper)
	m.leadership.mu.Lock()
	defer m.leadership.mu.Unlock()
	m.leadership.mu.term = t
	return t
}

// currentTerm is the leadership, whether its master can answer for the namespace yet or not; nil if it does not lead.
func (m *Master) currentTerm() *term {
	m.leadership.mu.Lock()
	defer m.leadership.mu.Unlock()
	return m.leadership.mu.term
}

// endTerm ends what only a leader may do.
func (m *Master) endTerm() {
	m.leadership.mu.Lock()
	t := m.leadership.mu.term
	m.leadership.mu.term = nil
	m.leadership.mu.Unlock()
	if t != nil {
		t.end()
	}
	m.invalidations.reset()
}

// runLeader does what falls to a leader: the root mount of a new cluster, then what the leader before left undone, then
// the removal of large trees, piece by piece.
func (m *Master) runLeader(t *term) {
	if !m.unfenced(t.ctx) {
		return
	}
	m.wg.Go(func() { m.quorum.Maintain(t.ctx) })
	if m.options.BackUpDaily {
		m.wg.Go(func() { m.backUpDaily(t) })
	}
	if !m.waitForVoters(t.ctx) || !m.prepareSecrets(t.ctx) {
		return
	}
	for {
		err := m.prepareRoot(t.ctx)
		if err == nil {
			break
		}
		if t.ctx.Err() == nil {
			m.log.Warn("cannot prepare /", "ufs", secrets.MaskURI(m.options.RootUFS), "err", err)
		}
		if !pause(t.ctx, time.Second) {
			return
		}
	}
	m.leadership.mu.Lock()
	t.ready = true
	m.leadership.mu.Unlock()
	// What was removed by a leader before may still be cached: perhaps it had no time to give the order.
	for session, files := range m.registry.FilesByWorker() {
		m.freeOrphans(t.ctx, session, files)
	}
	m.settings.pinAll()
	m.wg.Go(func() { m.settings.keepCopies(t) })
	m.wg.Go(func() {
		durableCopies{store: m.store, registry: m.registry, log: m.log, want: m.options.DurableCopies, every: m.options.CopiesEvery}.run(t.ctx)
	})
	m.wg.Go(m.checkLocalFolders)
	m.wg.Go(t.writeback.Run)
	m.wg.Go(func() { t.refresher.Run(t.ctx) })
	m.wg.Go(func() { t.hints.Run(t.ctx) })
	m.wg.Go(func() { m.eventQueues(t).Run(t.ctx) })
	m.wg.Go(func() { t.keeper.Table.Run(t.ctx) })
	m.wg.Go(func() { t.keeper.Run(t.ctx) })
	m.wg.Go(func() { m.jobs.Run(t.ctx) })
	m.wg.Go(func() { m.collectAbandoned(t) })
	m.wg.Go(func() { m.newObjects().Collect(t.ctx) })
	m.wg.Go(func() {
		for !m.options.ReadOnly && pause(t.ctx, m.options.SweepEvery) {
			t.writeback.Sweep(m.options.SweepEvery)
		}
	})
	m.wg.Go(func() { (&fileService{Master: m}).expireFiles(t) })
	m.reap(t)
}

// reap finishes the removal of large trees, piece by piece.
func (m *Master) reap(t *term) {
	t.wakeReaper()
	for {
		select {
		case <-t.reap:
		case <-t.ctx.Done():
			return
		}
		// While there is more, its result wakes the reaper again.
		if _, err := m.propose(t.ctx, metastore.Reap{Header: m.head(nil)}); err != nil {
			if !pause(t.ctx, time.Second) {
				return
			}
			t.wakeReaper()
		}
	}
}

func (t *term) wakeReaper() {
	select {
	case t.reap <- struct{}{}:
	default:
	}
}

// pause returns after d, or false when ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// LocalFolder is the folder of this host that uri names, if it does.
func LocalFolder(uri string) (dir string, ok bool) {
	for _, scheme := range []string{"file://", "local://"} {
		uri = strings.TrimPrefix(uri, scheme)
	}
	return uri, strings.HasPrefix(uri, "/")
}

// watchWorkers declares silent workers lost, and in the end forgets them.
func (m *Master) watchWorkers() {
	tick, forget := time.NewTicker(m.options.LostCheck), time.NewTicker(m.options.WorkerTimeout)
	defer tick.Stop()
	defer forget.Stop()
	for {
		select {
		case now := <-forget.C:
			m.forgetWorkers(now)
		case now := <-tick.C:
			for _, host := range m.registry.DropLost(now) {
				m.log.Warn("worker lost: no report", "worker", host)
			}
		case <-m.ctx.Done():
			return
		}
	}
}
