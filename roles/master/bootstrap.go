package master

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"goosefs/internal/history"
	"goosefs/metastore"
	"goosefs/raftlog"
	"goosefs/wire/clusterpb"

	"go.etcd.io/raft/v3/raftpb"
)

// How a master with an empty folder finds its cluster.
//
// It meets the masters of its configuration. If one of them belongs to a cluster, it waits to be taken in: the leader
// adds it as a learner, with an id of its own that was never used before (see members.go). That is the same for the
// second and the third master of a new cluster, for one that is added later, and for one that lost its disk.
//
// If most of them answer and none belongs to a cluster, the first by address founds one, with a random id, alone. The
// others join it. A cluster serves only once most of the configured masters have a vote, so that nothing is ever
// acknowledged by the founder alone. Founding waits for a silent master that may have a journal: see search.go.
//
// Cluster and members have random ids, so nothing that belongs to a cluster that was formatted away can pass for a
// part of the new one: neither a master that was forgotten, nor blocks that workers cached.

// startMode is how a journal comes into being.
type startMode int

const (
	resumeCluster startMode = iota // it is there
	createCluster                  // of a new cluster
	joinCluster                    // of one that is there
)

// loadIdentity finds out whether this master's folder belongs to a cluster.
func (m *Master) loadIdentity() (bool, error) {
	if err := m.checkInService(); err != nil {
		return false, err
	}
	id, ok, err := raftlog.Inspect(m.options.JournalDir)
	m.memberID, m.incarnation = randomID(), randomID()
	if !ok || err != nil {
		return false, err
	}
	m.identity = id
	m.folder.Store(&id)
	return true, m.loadFence()
}

// randomID is an id: raft wants them above 0; below 2^63 they print alike everywhere.
func randomID() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return max(1, binary.BigEndian.Uint64(b[:])>>1)
}

// bootstrap finds the cluster of an empty folder, and begins there. It tries until it can, or until ctx ends.
func (m *Master) bootstrap(ctx context.Context, s *search) error {
	others, said := m.otherConfigured(), ""
	for {
		answered := m.peerConns.exchangeAll(ctx, others, m.peer())
		b := s.restrain(decideBootstrap(m.peer(), m.options.Masters, answered), others, answered, time.Now(), silentElections*m.options.Election)
		switch {
		case ctx.Err() != nil:
			return nil
		case b.mode == createCluster:
			m.identity = raftlog.Identity{ClusterID: randomID(), ID: m.memberID}
			m.log.Info("creating a cluster", "cluster", clusterName(m.identity.ClusterID), "member", m.memberID)
			return m.openAndServe(createCluster)
		case b.mode == joinCluster:
			m.identity = raftlog.Identity{ClusterID: b.cluster, ID: m.memberID, Recovery: b.recovery}
			m.log.Info("joining a cluster", "cluster", clusterName(b.cluster), "member", m.memberID)
			return m.openAndServe(joinCluster)
		case b.waitingFor != said:
			m.log.Info("this master's folder is empty: waiting for its cluster", "for", b.waitingFor)
			said = b.waitingFor
		}
		if !pause(ctx, 2*m.options.Heartbeat) {
			return nil
		}
	}
}

// otherConfigured are the journal addresses of the other masters of the configuration.
func (m *Master) otherConfigured() (addrs []string) {
	for _, member := range m.options.Masters {
		if member != m.self {
			addrs = append(addrs, member.Journal)
		}
	}
	return addrs
}

// bootstrapStep is what to do next; if nothing, what is waited for.
type bootstrapStep struct {
	mode       startMode
	cluster    uint64
	recovery   raftlog.Recovery
	waitingFor string
}

// decideBootstrap decides what a master without a cluster does, having heard the others of its configuration.
func decideBootstrap(me *clusterpb.Peer, configured []Member, answered []*clusterpb.Peer) bootstrapStep {
	clusters := make(map[uint64]*clusterpb.Peer)
	withoutCluster, refused := 1, "" // this one
	for _, p := range answered {
		if p.GetClusterId() == 0 {
			withoutCluster++
			continue
		}
		if slices.ContainsFunc(answered, func(other *clusterpb.Peer) bool { return fences(other, p.GetClusterId(), p.GetRecovery().GetEpoch()) }) {
			continue
		}
		clusters[p.GetClusterId()] = p
		refused = cmp.Or(refused, p.GetRefused())
		for _, member := range p.GetMembers() {
			if member.GetId() == me.GetMemberId() {
				return bootstrapStep{mode: joinCluster, cluster: p.GetClusterId(), recovery: recoveryOf(p.GetRecovery())}
			}
		}
	}
	if len(clusters) > 1 {
		return bootstrapStep{waitingFor: "the configured masters to be in one cluster: they are in several; empty the folders of those that do not belong"}
	}
	for id := range clusters {
		return bootstrapStep{waitingFor: fmt.Sprintf("the leader of cluster %s to add it. %s", clusterName(id), refused)}
	}
	most := len(configured)/2 + 1
	first := slices.MinFunc(configured, func(a, b Member) int { return cmp.Compare(a.Journal, b.Journal) })
	switch {
	case withoutCluster < most:
		return bootstrapStep{waitingFor: fmt.Sprintf("more masters: %d of %d are running, %d are needed", withoutCluster, len(configured), most)}
	case first.Journal != me.GetJournalAddress():
		return bootstrapStep{waitingFor: first.Journal + " to create a cluster"}
	}
	return bootstrapStep{mode: createCluster}
}

// clusterName is a cluster's id as people and workers see it.
func clusterName(id uint64) string { return fmt.Sprintf("%016x", id) }

// openAndServe opens everything, takes part in the log, and serves clients.
func (m *Master) openAndServe(mode startMode) error {
	o := m.options
	var err error
	if mode != resumeCluster {
		if err := m.prepareStore(mode); err != nil {
			return err
		}
	}
	if m.store, err = metastore.Open(o.MetaDir, o.storeOptions()); err != nil {
		return err
	}
	m.history = history.Of(clusterName(m.identity.ClusterID), m.identity.Recovery.Epoch)
	m.retryCache.store = m.store
	m.checker = m.newChecker()
	m.jobs = m.newJobs()
	m.transport = newTransport(sender{m.identity.ClusterID, m.identity.ID, m.self.Journal, m.incarnation}, o.Network, o.Log,
		func(peer uint64, gone bool) {
			m.raft.ReportUnreachable(peer)
			if gone {
				m.raft.ReportGone(peer)
			}
		})
	cfg := raftlog.Config{
		ClusterID: m.identity.ClusterID, ID: m.identity.ID, Address: m.self.Journal, Dir: o.JournalDir,
		Join: mode == joinCluster, Restored: mode == createCluster && o.Restore != "", Recovery: m.identity.Recovery,
		StateMachine: o.stateMachine(m.store), Transport: m.transport,
		Tick: o.Heartbeat, HeartbeatTicks: 1, ElectionTicks: max(2, int(o.Election/o.Heartbeat)),
		SnapshotEntries: o.SnapshotEntries, SnapshotBytes: o.SnapshotBytes, CatchUpEntries: o.CatchUpEntries,
		ImageBytesPerSecond: o.SnapshotRate, ReserveBytes: o.JournalReserve, BallastBytes: o.JournalBallast, Log: o.Log,
	}
	if o.FreeSpace != nil {
		cfg.Inject(raftlog.Faults{Free: o.FreeSpace})
	}
	if mode == createCluster {
		cfg.Members = []raftlog.Member{m.member()}
		m.createdCluster = true
	}
	if m.raft, err = raftlog.Open(cfg); err != nil {
		return err
	}
	m.transport.setMembers(m.raft.Members())
	m.inCluster.Store(true)
	m.journal.raft.Store(&raftService{
		cluster: m.identity.ClusterID, self: m.identity.ID, incarnations: m.incarnations, addSender: m.transport.addSender,
		step:    func(ctx context.Context, msg *raftpb.Message) error { return m.raft.Step(ctx, msg) },
		install: m.raft.InstallSnapshot,
	})
	if err := m.serveClients(); err != nil {
		return err
	}
	m.transport.start()
	m.wg.Go(func() { m.introduce(mode) })
	m.wg.Go(m.watchLeadership)
	m.wg.Go(m.watchWorkers)
	m.wg.Go(m.watchDisks)
	m.wg.Go(m.exchangeWithPeers)
	m.wg.Go(m.keepSecrets)
	m.wg.Go(m.keepPurged)
	return nil
}

// member is this master as a member of the log.
func (m *Master) member() raftlog.Member {
	return raftlog.Member{ID: m.identity.ID, Address: m.self.Journal, Clients: m.self.Address}
}

// enoughVoters says whether a leader may serve: of a new cluster, most of the configured masters have a vote by now.
func (m *Master) enoughVoters() bool {
	if !m.createdCluster && m.rootReady() {
		return true
	}
	voters := 0
	for _, member := range m.raft.Status().Members {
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
		if !pause(ctx, m.options.Heartbeat) {
			return false
		}
	}
	return true
}

// handleJoinRequest hears a master without a cluster that wants to come. It is taken in, on the leader, in the background.
func (m *Master) handleJoinRequest(other *clusterpb.Peer) error {
	if role, _ := m.raft.Watch(); !role.Leading {
		return nil // the leader hears it too, and answers
	}
	addr := other.GetJournalAddress()
	if !m.mayJoin(addr) {
		return fmt.Errorf("%s is not one of the masters; to add it, run: goosefs fsadmin journal quorum add -domain MASTER -address %s", addr, addr)
	}
	if err := m.wantReader(addr, other.GetFormat(), other.GetRelease()); err != nil {
		return err
	}
	if err := m.wantFenceable(other); err != nil {
		return err
	}
	t := m.currentTerm()
	if t == nil || !m.addingMember.TryLock() {
		return nil // it will ask again
	}
	m.wg.Go(func() {
		defer m.addingMember.Unlock()
		ctx, cancel := context.WithTimeout(t.ctx, addMemberTimeout)
		defer cancel()
		if err := m.addMember(ctx, addr); err != nil && ctx.Err() == nil {
			m.log.Info("cannot add master yet", "address", addr, "reason", err)
		}
	})
	return nil
}

// mayJoin says whether a master at addr may come without being told to: it is one of the configuration, or the
// address of a member.
func (m *Master) mayJoin(addr string) bool {
	return slices.ContainsFunc(m.options.Masters, func(c Member) bool { return c.Journal == addr }) ||
		slices.ContainsFunc(m.raft.Members(), func(p raftlog.Member) bool { return p.Address == addr })
}

const addMemberTimeout = 10 * time.Second
