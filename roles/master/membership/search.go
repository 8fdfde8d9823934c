package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire/clusterpb"
	"goosefs/raftlog"
)

// How a master with an empty folder finds its cluster.
//
// It meets the masters of its configuration. If one of them belongs to a cluster, it waits to be taken in: the leader
// adds it as a learner, with an id of its own that was never used before (see members.go). That is the same for the
// second and the third master of a new cluster, for one that is added later, and for one that lost its disk.
//
// If most of them answer and none belongs to a cluster, the first by address founds one, with a random id, alone. The
// others join it. A cluster serves only once most of the configured masters have a vote, so that nothing is ever
// acknowledged by the founder alone. Founding waits for a silent master that may have a journal: see [search].
//
// Cluster and members have random ids, so nothing that belongs to a cluster that was formatted away can pass for a
// part of the new one: neither a master that was forgotten, nor blocks that workers cached.

// Mode is how a journal comes into being.
type Mode int

const (
	Resume Mode = iota // it is there
	Create             // of a new cluster
	Join               // of one that is there
)

// Find looks for the cluster of an empty folder until it knows how to begin. It returns [Resume] if ctx ends first.
func (q *Quorum) Find(ctx context.Context) (Mode, raftlog.Identity) {
	others, said := q.otherConfigured(), ""
	for {
		answered := q.peerConns.exchangeAll(ctx, others, q.peer())
		q.noCluster.Store(!slices.ContainsFunc(answered, func(p *clusterpb.Peer) bool { return p.GetClusterId() != 0 }))
		q.upgrade.Store(slices.ContainsFunc(answered, func(p *clusterpb.Peer) bool {
			return p.GetClusterId() != 0 && (p.GetHoldsUpgrade() || p.GetFormat() < q.peer().GetFormat())
		}))
		b := q.search.restrain(decideBootstrap(q.peer(), q.cfg.Configured, answered), others, answered, time.Now(), cmp.Or(q.search.grace, silentElections*q.cfg.Election))
		switch {
		case ctx.Err() != nil:
			return Resume, raftlog.Identity{}
		case b.mode == Create:
			id := raftlog.Identity{ClusterID: RandomID(), ID: q.memberID}
			q.log.Info("creating a cluster", "cluster", ClusterName(id.ClusterID), "member", q.memberID)
			return Create, id
		case b.mode == Join:
			q.log.Info("joining a cluster", "cluster", ClusterName(b.cluster), "member", q.memberID)
			return Join, raftlog.Identity{ClusterID: b.cluster, ID: q.memberID, Recovery: b.recovery}
		case b.waitingFor != said && b.mistake:
			q.log.Warn("this master creates no empty cluster: waiting", "for", b.waitingFor)
			said = b.waitingFor
		case b.waitingFor != said:
			q.log.Info("this master's folder is empty: waiting for its cluster", "for", b.waitingFor)
			said = b.waitingFor
		}
		if !retry.Sleep(ctx, 2*q.cfg.Heartbeat) {
			return Resume, raftlog.Identity{}
		}
	}
}

// FoundNoCluster reports whether [Quorum.Find] has asked the other masters, and none that answered last time belongs to a cluster.
func (q *Quorum) FoundNoCluster() bool { return q.noCluster.Load() }

// FoundUpgrade reports whether a master that last answered [Quorum.Find] belongs to a cluster, and keeps its journal from being raised.
func (q *Quorum) FoundUpgrade() bool { return q.upgrade.Load() }

// bootstrapStep is what to do next; if nothing, what is waited for.
type bootstrapStep struct {
	mode       Mode
	cluster    uint64
	recovery   raftlog.Recovery
	waitingFor string
	mistake    bool // waiting does not help
}

// decideBootstrap decides what a master without a cluster does, having heard the others of its configuration.
func decideBootstrap(me *clusterpb.Peer, configured []Member, answered []*clusterpb.Peer) bootstrapStep {
	clusters := make(map[uint64]*clusterpb.Peer)
	withoutCluster, refused := 1, "" // this one
	restoring := ""                  // a master without a cluster refuses an empty one if it has a backup
	for _, p := range answered {
		if p.GetClusterId() == 0 {
			withoutCluster++
			restoring = cmp.Or(restoring, p.GetRefused())
			continue
		}
		if slices.ContainsFunc(answered, func(other *clusterpb.Peer) bool { return fences(other, p.GetClusterId(), p.GetRecovery().GetEpoch()) }) {
			continue
		}
		clusters[p.GetClusterId()] = p
		refused = cmp.Or(refused, p.GetRefused())
		for _, member := range p.GetMembers() {
			if member.GetId() == me.GetMemberId() {
				return bootstrapStep{mode: Join, cluster: p.GetClusterId(), recovery: recoveryOf(p.GetRecovery())}
			}
		}
	}
	if len(clusters) > 1 {
		return bootstrapStep{waitingFor: "the configured masters to be in one cluster: they are in several; goosefs fsadmin doctor says how to mend that"}
	}
	for id := range clusters {
		return bootstrapStep{waitingFor: fmt.Sprintf("the leader of cluster %s to add it. %s", ClusterName(id), refused)}
	}
	most := len(configured)/2 + 1
	first := slices.MinFunc(configured, func(a, b Member) int { return cmp.Compare(a.Journal, b.Journal) })
	switch {
	case withoutCluster < most:
		return bootstrapStep{waitingFor: fmt.Sprintf("more masters: %d of %d are running, %d are needed", withoutCluster, len(configured), most)}
	case first.Journal != me.GetJournalAddress():
		return bootstrapStep{waitingFor: first.Journal + " to create a cluster"}
	case restoring != "" && me.GetRefused() == "":
		return bootstrapStep{waitingFor: "a backup: " + restoring + ", but this master creates the cluster. Give it the same --restore", mistake: true}
	}
	return bootstrapStep{mode: Create}
}

// silentElections is for how many election timeouts a majority with empty folders waits for the other masters before it founds a cluster.
const silentElections = 5

// search is what a master with an empty folder has learned so far. A silent master may be the only one with the journal, and workers
// drop their caches when a new cluster leads. So one unanswered call must not be enough to found a cluster.
type search struct {
	holders map[string]bool // by journal address: the master had a journal when it last answered
	able    time.Time       // since when a cluster could be founded; zero: it cannot
	grace   time.Duration   // how long a silent master is waited for, if not the default
}

// ExpectJournals makes [Quorum.Find] wait longer for silent masters. Where this master ran alone the others probably did too, and one that
// has not been restarted yet may have the user's namespace.
func (q *Quorum) ExpectJournals() { q.search.grace = 6 * silentElections * q.cfg.Election }

func (s *search) note(p *clusterpb.Peer) {
	if s.holders == nil {
		s.holders = make(map[string]bool)
	}
	s.holders[p.GetJournalAddress()] = p.GetClusterId() != 0
}

// restrain puts off founding a cluster while one of the others is silent: for ever if it had a journal, else for grace.
func (s *search) restrain(b bootstrapStep, others []string, answered []*clusterpb.Peer, now time.Time, grace time.Duration) bootstrapStep {
	for _, p := range answered {
		s.note(p)
	}
	if b.mode != Create {
		s.able = time.Time{}
		return b
	}
	if s.able.IsZero() {
		s.able = now
	}
	for _, addr := range others {
		switch {
		case slices.ContainsFunc(answered, func(p *clusterpb.Peer) bool { return p.GetJournalAddress() == addr }):
		case s.holders[addr]:
			return bootstrapStep{waitingFor: addr + ", which has the journal of a cluster. If that is lost too, restart this master to create a new cluster"}
		case now.Sub(s.able) < grace:
			b = bootstrapStep{waitingFor: addr + ", which may have the journal of a cluster"}
		}
	}
	return b
}
