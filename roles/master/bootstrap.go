package master

import (
	"cmp"
	"context"
	"os"
	"sync"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/secrets"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/raftlog"
	"goosefs/roles/master/core"
	"goosefs/roles/master/jobs"
	"goosefs/roles/master/membership"
	"goosefs/roles/master/offline"
	"goosefs/roles/master/sources"
	"goosefs/ufs/scheme"
)

func (m *Master) newQuorum() *membership.Quorum {
	o := m.options
	cfg := membership.Config{
		Self: membership.Member(m.self), Release: o.Release, Election: o.Election, Heartbeat: o.Heartbeat, Network: o.Network, Log: o.Log,
		Describe: m.describe, Fence: m.fence, Admit: func(p *clusterpb.Peer) error { return admitMaster(m.core, &m.releases, p) },
		Diverged: func(how string) { m.fail(m.takeOutOfService(how)) },
		Unused:   func() bool { return offline.Unused(m.core.Store, o.User, o.RootUFS) },
		Leave: func() {
			m.fail(cmp.Or(offline.OrderAside(o.JournalDir, membership.ClusterName(m.core.Identity.ClusterID), time.Now()), ErrRestart))
		},
		Lead: func(work func(context.Context)) bool {
			t := m.core.CurrentTerm()
			if t != nil {
				m.wg.Go(func() { work(t.Ctx) })
			}
			return t != nil
		},
	}
	for _, member := range o.Masters {
		cfg.Configured = append(cfg.Configured, membership.Member(member))
	}
	return membership.New(cfg)
}

// describe adds what this master knows of its program, its keys and its namespace to what other masters are told.
func (m *Master) describe(p *clusterpb.Peer, open bool) {
	p.Format = metastore.Format
	m.tellKeys(p)
	m.tellAudit(p)
	m.admission.describe(p)
	p.Problems = append(p.Problems, m.releases.problems()...)
	if !open {
		p.HoldsUpgrade = true // it does not know yet
		if backupToRestore(m.options) != "" {
			p.Refused = m.self.Journal + " has a backup to restore"
		}
		return
	}
	p.Full = p.Full || m.core.Store.Full()
	for _, h := range m.core.Store.Hashes() {
		p.States = append(p.States, &clusterpb.StateHash{Commands: h.Commands, Sum: h.Sum[:]})
	}
}

// loadIdentity finds out whether this master's folder belongs to a cluster.
func (m *Master) loadIdentity() (bool, error) {
	kept, err := offline.FinishAside(m.options.JournalDir, m.options.MetaDir)
	if err != nil {
		return false, err
	}
	if kept != nil {
		m.options.Log.Warn("set the journal and the metastore aside; remove them when you no longer need them", "folders", kept)
		m.core.Quorum.ExpectJournals()
	}
	if err := checkInService(m.options.JournalDir); err != nil {
		return false, err
	}
	id, ok, err := raftlog.Inspect(m.options.JournalDir)
	if !ok || err != nil {
		return false, err
	}
	m.core.Identity = id
	m.core.Quorum.SetFolder(&id)
	return true, m.loadFence()
}

// bootstrap finds the cluster of an empty folder, and begins there. It tries until it can, or until ctx ends.
func (m *Master) bootstrap(ctx context.Context) error {
	mode, id := m.core.Quorum.Find(ctx)
	if mode == membership.Resume {
		return nil
	}
	m.core.Identity = id
	return m.openAndServe(mode)
}

// openAndServe opens everything, takes part in the log, and serves clients.
func (m *Master) openAndServe(mode membership.Mode) error {
	o, restore := m.options, backupToRestore(m.options)
	if mode != membership.Resume {
		if err := m.prepareStore(mode, restore); err != nil {
			return err
		}
	}
	store, err := metastore.Open(o.MetaDir, o.storeOptions())
	if err != nil {
		return err
	}
	m.core.Open(store)
	m.jobs = jobs.New(m.core)
	cfg := raftlog.Config{
		ClusterID: m.core.Identity.ClusterID, ID: m.core.Identity.ID, Address: m.self.Journal, Dir: o.JournalDir,
		Join: mode == membership.Join, Restored: mode == membership.Create && restore != "", Recovery: m.core.Identity.Recovery,
		StateMachine: notingRemovals{o.stateMachine(m.core.Store), store, &m.orphans}, Transport: m.core.Quorum.Transport(m.core.Identity),
		Tick: o.Heartbeat, HeartbeatTicks: 1, ElectionTicks: max(2, int(o.Election/o.Heartbeat)),
		SnapshotEntries: o.SnapshotEntries, SnapshotBytes: o.SnapshotBytes, CatchUpEntries: o.CatchUpEntries,
		ImageBytesPerSecond: o.SnapshotRate, ReserveBytes: o.JournalReserve, BallastBytes: o.JournalBallast, Log: o.Log,
	}
	if o.FreeSpace != nil {
		cfg.Inject(raftlog.Faults{Free: o.FreeSpace})
	}
	if mode == membership.Create {
		cfg.Members = []raftlog.Member{m.core.Quorum.Member()}
		m.createdCluster = true
	}
	if m.core.Raft, err = raftlog.Open(cfg); err != nil {
		return adviseOnDamage(o, err)
	}
	m.core.Quorum.Join(m.core.Raft)
	if (mode == membership.Resume || m.admission.joinsUpgrade()) && m.admission.begin() {
		m.wg.Go(func() { m.admission.awaitUpgrade(m.ctx) })
	} else if err := m.admission.close(); err != nil {
		return err
	}
	if err := dropStaged(o.JournalDir); err != nil {
		return err
	}
	if err := m.serveClients(); err != nil {
		return err
	}
	m.core.Quorum.Start()
	m.wg.Go(func() { m.introduce(mode) })
	m.wg.Go(m.watchLeadership)
	m.wg.Go(m.watchWorkers)
	m.wg.Go(func() { keepIndexes(m.ctx, m.core, &m.orphans) })
	m.wg.Go(m.watchDisks)
	m.wg.Go(func() { m.expected.follow(m.ctx, store) })
	m.wg.Go(func() { m.core.Quorum.Watch(m.ctx) })
	m.wg.Go(m.keepSecrets)
	m.wg.Go(m.keepPurged)
	return nil
}

// enoughVoters says whether a leader may serve: of a new cluster, most of the configured masters have a vote by now.
func (m *Master) enoughVoters() bool {
	if !m.createdCluster && rootReady(m.core) {
		return true
	}
	voters := 0
	for _, member := range m.core.Raft.Status().Members {
		if !member.Learner {
			voters++
		}
	}
	return voters >= len(m.options.Masters)/2+1
}

// waitForVoters returns when it is so, or false when ctx ends.
func (m *Master) waitForVoters(ctx context.Context) bool {
	for said := false; !m.enoughVoters(); said = true {
		if !said {
			m.log.Info("new cluster: waiting for more masters before serving", "configured", len(m.options.Masters))
		}
		if !retry.Sleep(ctx, m.options.Heartbeat) {
			return false
		}
	}
	return true
}

// The root of the namespace. It is a mount like others if goosefs.master.mount.table.root.ufs is set, or was when the cluster
// began. Otherwise it belongs to no mount, and takes only files that are written for the cache ([core.CheckHasSource]).

// rootReady says whether the cluster has its root. [Master.prepareRoot] gives it its times.
func rootReady(co *core.Core) bool {
	r, err := co.Store.Resolve("/")
	return err == nil && r.Inode != nil && (r.Mount.ID != 0 || r.Inode.ModTime != 0)
}

// prepareRoot mounts the configured under file system at /, if there is one and / is still empty, or else makes / a directory of
// the namespace alone.
func (m *Master) prepareRoot(ctx context.Context) error {
	r, err := m.core.Store.Resolve("/")
	if err != nil || r.Mount.ID != 0 {
		return err
	}
	wanted := m.options.RootUFS != ""
	if wanted && r.Inode.Children == 0 {
		return m.mountRoot(ctx)
	}
	if wanted {
		m.log.Warn("goosefs.master.mount.table.root.ufs has no effect: / has entries already, and no under file system; mount it at a directory of its own (goosefs fs mount)", "ufs", secrets.MaskURI(m.options.RootUFS))
	}
	if rootReady(m.core) {
		return nil
	}
	head := m.core.Header()
	_, err = m.core.Propose(ctx, metastore.SetAttribute{
		Header: head, Path: "/", Owner: &head.User, Group: &head.Group, ModTime: &head.Time, AccessTime: &head.Time,
	})
	return err
}

func (m *Master) mountRoot(ctx context.Context) error {
	// A local root is made if it is not there: containers start with nothing.
	if dir, ok := LocalFolder(m.options.RootUFS); ok {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
	}
	mount := metastore.AddMount{
		Header: m.core.Header(), Path: "/", UFS: m.options.RootUFS,
		ReadOnly: m.options.RootReadOnly, Shared: m.options.RootShared, Options: m.options.RootOptions,
	}
	unused, err := scheme.Check(mount.UFS, mount.Options)
	if err != nil {
		return err
	}
	src := m.core.Sources.Unpooled(metastore.Mount{Path: "/", UFS: mount.UFS, Options: mount.Options})
	defer src.Close()
	if err := src.Connect(); err != nil {
		return err
	}
	if mount.Options, err = src.Pinned(ctx); err != nil {
		return err
	}
	mount.ReadOnly = mount.ReadOnly || readOnlyKind(src.Kind)
	mount.Followed = followsNew(m.core, src.Kind)
	if _, err = m.core.Propose(ctx, mount); err == nil {
		logUnused(m.core, "/", unused)
	}
	return err
}

// followFolders gives the mount points of local folders the rights of those, before anybody is served. It waits only briefly for a folder
// that hangs.
func (m *Master) followFolders(ctx context.Context) {
	done := make(chan struct{})
	m.wg.Go(func() {
		defer close(done)
		var all sync.WaitGroup
		for _, mount := range m.core.Store.Mounts() {
			all.Go(func() { _ = m.core.Metadata.FollowTop(ctx, mount) }) // or its next listing does
		}
		all.Wait()
	})
	select {
	case <-done:
	case <-time.After(2 * time.Second):
	}
}

// checkLocalFolders logs which mounts show a local folder that this host has not got: while this master leads, they fail.
func checkLocalFolders(co *core.Core) {
	for _, mount := range co.Store.Mounts() {
		if _, local := LocalFolder(mount.UFS); !local {
			continue
		}
		if _, err := co.Sources.Get(mount); err != nil {
			co.Log.Warn("a mount shows a local folder that this host does not have; every master and worker needs the same shared folder there",
				"mount", mount.Path, "folder", mount.UFS, "err", err)
		}
	}
}

// LocalFolder is the folder of this host that uri names, if it does.
func LocalFolder(uri string) (dir string, ok bool) { return sources.LocalFolder(uri) }
