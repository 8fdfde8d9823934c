package master

import (
	"context"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/secrets"
	"goosefs/raftlog"
	"goosefs/roles/master/core"
	"goosefs/roles/master/objects"
)

// watchLeadership begins and ends leaderships.
func (m *Master) watchLeadership() {
	var known raftlog.Role
	for {
		role, changed := m.core.Raft.Watch()
		if role.Ended || m.ctx.Err() != nil {
			m.core.EndTerm()
			return
		}
		if role.Leading != known.Leading || role.Leading && role.Term != known.Term {
			m.core.EndTerm()
			if role.Leading {
				t := m.core.BeginTerm(role.Term)
				m.wg.Go(func() { m.runLeader(t) })
			} else {
				m.log.Info("not leading", "term", role.Term, "leader", m.core.LeaderAddress())
			}
			known = role
		}
		select {
		case <-changed:
		case <-m.ctx.Done():
		}
	}
}

// runLeader does what falls to a leader: the conversion of the journal, the root mount of a new cluster, then what the leader before left undone, then
// the removal of large trees, piece by piece.
func (m *Master) runLeader(t *core.Term) {
	if !m.unfenced(t.Ctx) {
		return
	}
	m.wg.Go(func() { m.core.Quorum.Maintain(t.Ctx) })
	if m.options.BackUpDaily {
		m.wg.Go(func() { m.backUpDaily(t) })
	}
	upgrade := upgrader{m.core, &m.releases, m.options.Release, m.admission.holdsUpgrade}
	if !m.waitForVoters(t.Ctx) || !upgrade.convertJournal(t) || !prepareSecrets(t.Ctx, m.core) {
		return
	}
	for {
		err := m.prepareRoot(t.Ctx)
		if err == nil {
			break
		}
		if t.Ctx.Err() == nil {
			m.log.Warn("cannot prepare /", "ufs", secrets.MaskURI(m.options.RootUFS), "err", err)
		}
		if !retry.For(t.Ctx, time.Second) {
			return
		}
	}
	m.followFolders(t.Ctx)
	m.core.MarkReady(t)
	m.wg.Go(func() { upgrade.finish(t.Ctx) })
	m.wg.Go(func() { repeatOrders(t.Ctx, m.core, &m.orphans) })
	m.wg.Go(func() { forgetNames(m.core, t) })
	m.wg.Go(func() { copyKeeper{m.core, m.jobs}.keepCopies(t) })
	m.wg.Go(func() {
		durableCopies{store: m.core.Store, registry: m.core.Workers, log: m.log, want: m.options.DurableCopies, every: m.options.CopiesEvery, short: &m.underreplicated}.run(t.Ctx)
	})
	m.wg.Go(func() { checkLocalFolders(m.core) })
	m.wg.Go(t.Writeback.Run)
	m.wg.Go(func() { t.Refresher.Run(t.Ctx) })
	m.wg.Go(func() { t.Hints.Run(t.Ctx) })
	m.wg.Go(func() { eventQueues(m.core, t).Run(t.Ctx) })
	m.wg.Go(func() { t.Keeper.Table.Run(t.Ctx) })
	m.wg.Go(func() { t.Keeper.Run(t.Ctx) })
	m.wg.Go(func() { m.jobs.Run(t.Ctx) })
	m.wg.Go(func() { collectAbandoned(m.core, t) })
	m.wg.Go(func() { objects.New(m.core, m.options.MultipartAfter).Collect(t.Ctx) })
	m.wg.Go(func() {
		for !m.options.ReadOnly && retry.For(t.Ctx, m.options.SweepEvery) {
			t.Writeback.Sweep(m.options.SweepEvery)
		}
	})
	m.wg.Go(func() { (&fileService{core: m.core}).expireFiles(t) })
	m.core.Reap(t)
}

// watchWorkers declares silent workers lost, and in the end forgets them. It also logs the outages of sources.
func (m *Master) watchWorkers() {
	tick, forget := time.NewTicker(m.options.LostCheck), time.NewTicker(m.options.WorkerTimeout)
	defer tick.Stop()
	defer forget.Stop()
	for {
		select {
		case now := <-forget.C:
			forgetWorkers(m.core, now)
		case now := <-tick.C:
			for _, host := range m.core.Workers.DropLost(now) {
				m.log.Warn("worker lost: no report", "worker", host)
			}
			m.core.Sources.LogOutages(m.log)
		case <-m.ctx.Done():
			return
		}
	}
}

// repeatOrders gives workers the orders for which the previous leader may have had no time.
func repeatOrders(ctx context.Context, co *core.Core, o *orphans) {
	for session, files := range co.Workers.ByHolder(o.prune(co)) {
		freeOrphans(ctx, co, session, files)
	}
	for _, set := range co.Settings.Reread().List() {
		if set.GetPinned() {
			co.Settings.Repin(set.GetPath())
		}
	}
}

const indexesEvery = 10 * time.Second

// keepIndexes keeps in every master's memory what it needs once it leads, so that no election is followed by a walk. It takes a tenth
// of the time at most. The store's errors end the master elsewhere.
func keepIndexes(ctx context.Context, co *core.Core, o *orphans) {
	for took := time.Duration(0); retry.For(ctx, max(indexesEvery, 9*took)); {
		_, _ = co.Store.Unfinished(ctx) // each time: an image drops the indexes
		for _, set := range co.Settings.Current().List() {
			if set.GetQuota() > 0 {
				_, _, _ = co.QuotaUsed(ctx, set)
			}
		}
		began := time.Now()
		o.prune(co)
		took = time.Since(began)
	}
}
