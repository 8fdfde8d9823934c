package master

import (
	"context"
	"io"
	"maps"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/secrets"
	"goosefs/metastore"
	"goosefs/raftlog"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/objects"
	"goosefs/roles/master/sessions"
	"goosefs/ufs/frozen"
	"goosefs/ufs/link"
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
		if !retry.Sleep(t.Ctx, time.Second) {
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
		for !m.options.ReadOnly && retry.Sleep(t.Ctx, m.options.SweepEvery) {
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
	for took := time.Duration(0); retry.Sleep(ctx, max(indexesEvery, 9*took)); {
		_, _ = co.Store.Unfinished(ctx) // each time: an image drops the indexes
		for _, set := range co.Settings.Current().List() {
			if set.GetQuota() > 0 {
				_, _, _ = co.Settings.QuotaUsed(ctx, set)
			}
		}
		began := time.Now()
		o.prune(co)
		took = time.Since(began)
	}
}

// forgetNames bounds the namespace for one leadership. It first gives workers and clients time to say what they use.
func forgetNames(co *core.Core, t *core.Term) {
	o := co.Options
	if !retry.Sleep(t.Ctx, min(o.TTLEvery, o.WorkerTimeout)) {
		return
	}
	sweeper := metasync.Sweeper{
		Store: co.Store, Uses: &co.Metadata.Uses, Log: co.Log, Max: o.NamesMax, Unused: o.NamesUnused, Every: o.TTLEvery,
		Ready: co.Workers.AllReported,
		Dispensable: func(ctx context.Context, dir metastore.File, entries []metastore.Inode) []metastore.Inode {
			return dispensable(ctx, co, t.Keeper.Table, dir, entries)
		},
		Forget: func(ctx context.Context, dir int64, ids []int64) (int64, error) {
			result, err := co.Propose(ctx, metastore.Forget{Header: co.Header(), Dir: dir, IDs: ids})
			if err != nil || result.Changed == 0 {
				return 0, err
			}
			co.Push([]string{result.Path})
			return result.Changed, nil
		},
	}
	sweeper.Run(t.Ctx)
}

// dispensable returns those entries of a directory that are not cached, not open, and have no setting and no report of dropped writes.
func dispensable(ctx context.Context, co *core.Core, mounts *sessions.Table, dir metastore.File, entries []metastore.Inode) []metastore.Inode {
	if keepsNames(co, dir.Path) {
		return nil
	}
	entries = slices.DeleteFunc(entries, func(n metastore.Inode) bool {
		p := metastore.ChildPath(dir.Path, n.Name)
		return co.Workers.Holds(n.ID) || co.Settings.SetAt(p) || n.Dir && mounts.Concerns(p) // it may be a working directory
	})
	if len(entries) > 0 {
		mounts.Poll(ctx, "", dir)
	}
	reported := mounts.FilesWithDrops()
	return slices.DeleteFunc(entries, func(n metastore.Inode) bool {
		return reported[n.FileNumber()] || mounts.UseOf(n.FileNumber()) != sessions.Unused
	})
}

// keepsNames reports whether something depends on all entries of a directory: quotas count them, times to live run from their
// discovery, and frozen trees name them by their ids. A source that is failing could not give them back.
func keepsNames(co *core.Core, dir string) bool {
	mount, settings := co.Store.MountAt(dir), co.Settings.Current()
	return frozen.Is(mount.UFS) || frozen.IsSnapshot(mount.UFS) || mount.Options[link.NoAccess] != "" || co.Sources.Failing(mount) ||
		mount.Policy.TTL > 0 || settings.Of(dir).TTL != nil || len(settings.Quotas(metastore.ChildPath(dir, "any"))) > 0 ||
		slices.ContainsFunc(co.Store.Mounts(), func(m metastore.Mount) bool {
			return frozen.Is(m.UFS) && m.Path != frozen.Dir && metastore.PathWithin(dir, frozen.Tree(m.UFS))
		})
}

// forgetWorkers drops workers that are gone for good from the reports. One that has the only copy of a file stays, because
// it is named to those who miss the file.
func forgetWorkers(co *core.Core, now time.Time) {
	for id, files := range co.Workers.GoneWorkers(now) {
		if slices.ContainsFunc(files, func(file int64) bool { return hasLostBlocks(co, file, now) }) {
			continue
		}
		if host := co.Workers.Forget(id); host != "" {
			co.Log.Info("a lost worker is no longer listed", "worker", host, "id", id)
		}
	}
}

// hasLostBlocks says whether a file has lost blocks that no under file system has.
func hasLostBlocks(co *core.Core, file int64, now time.Time) bool {
	n, _, err := co.Store.Get(file)
	if err != nil {
		return metastore.ErrnoOf(err) != syscall.ENOENT
	}
	_, lost := co.FirstLostBlock(&n, now)
	return lost
}

// collectAbandoned removes files that were created and neither completed nor removed, once nobody has written them for as
// long as the options say: a program that died, or gave up and told nobody. Their names would be taken for ever.
//
// A worker says which files are being written on it. How long nobody did so is known to a leader since it leads.
func collectAbandoned(co *core.Core, t *core.Term) {
	began := co.Now()
	touched := make(map[int64]time.Time) // by file: when it was seen to be written
	for retry.Sleep(t.Ctx, co.Options.AbandonedAfter/8) {
		files, err := co.Store.Unfinished(t.Ctx)
		if err != nil {
			continue
		}
		now, written, left := co.Now(), co.Workers.FilesBeingWritten(), make(map[int64]time.Time)
		for _, id := range files {
			seen, known := touched[id]
			switch {
			case written[id]:
				seen = now
			case !known:
				seen = began
			}
			left[id] = seen
			if now.Sub(seen) > co.Options.AbandonedAfter {
				removeAbandoned(t.Ctx, co, id, now)
			}
		}
		touched = left
	}
}

// removeAbandoned removes a file that nobody writes, if it is not complete and old enough.
func removeAbandoned(ctx context.Context, co *core.Core, id int64, now time.Time) {
	n, p, err := co.Store.Get(id)
	if err != nil || n.Completed || now.UnixMilli()-n.CreateTime <= co.Options.AbandonedAfter.Milliseconds() {
		return
	}
	if co.RemoveUnfinished(ctx, id) {
		co.Log.Info("removed an abandoned file: it was never completed", "path", p)
	}
}

// orphans has the files that workers may hold although the namespace lacks them: those that commands have removed, and those that were
// reported without a name. Every master keeps them until the workers have dropped them, because a leader may fail before it gives that
// order. So a new leader checks these, and not all cached files.
type orphans struct {
	comparing sync.Mutex // one long report at a time: those of all workers at once would starve the journal of a restarted master
	pruning   sync.Mutex // taken before mu

	mu         sync.Mutex
	files      map[int64]bool
	incomplete bool // some are missing: there were too many, or an image has replaced the namespace
}

const maxOrphans = 1 << 20

func (o *orphans) add(files ...int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.files == nil {
		o.files = map[int64]bool{}
	}
	for _, id := range files {
		if len(o.files) == maxOrphans {
			o.incomplete = true
			return
		}
		o.files[id] = true
	}
}

// addNameless adds those of some files that no path leads to, and returns them.
func (o *orphans) addNameless(store *metastore.Store, files []int64) (nameless []int64) {
	nameless = store.Nameless(files)
	o.add(nameless...)
	return nameless
}

// prune drops the files that have a name or that no worker holds, and returns the others.
func (o *orphans) prune(co *core.Core) []int64 {
	o.pruning.Lock()
	defer o.pruning.Unlock()
	o.mu.Lock()
	files, incomplete := slices.Collect(maps.Keys(o.files)), o.incomplete
	o.files, o.incomplete = nil, false
	o.mu.Unlock()
	if incomplete {
		files = slices.Concat(slices.Collect(maps.Values(co.Workers.FilesByWorker()))...)
	}
	return o.addNameless(co.Store, slices.DeleteFunc(files, func(id int64) bool { return !co.Workers.Holds(id) }))
}

// notingRemovals is a state machine that records orphans.
type notingRemovals struct {
	raftlog.StateMachine
	raftlog.Checkpointer
	orphans *orphans
}

func (n notingRemovals) Apply(last uint64, commands [][]byte) []any {
	results := n.StateMachine.Apply(last, commands)
	for _, r := range results {
		if r, applied := r.(*metastore.Result); applied {
			n.orphans.add(r.Removed...)
		}
	}
	return results
}

func (n notingRemovals) Restore(image io.Reader) error {
	err := n.StateMachine.Restore(image)
	n.orphans.mu.Lock()
	defer n.orphans.mu.Unlock()
	n.orphans.incomplete = true
	return err
}
