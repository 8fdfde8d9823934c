package membership

import (
	"context"
	"syscall"

	"goosefs/internal/retry"
	"goosefs/internal/wire/clusterpb"
	"goosefs/raftlog"
)

// fences says whether a master is of a later epoch of a cluster.
func fences(p *clusterpb.Peer, cluster, epoch uint64) bool {
	return p.GetClusterId() == cluster && p.GetRecovery().GetEpoch() > epoch
}

// heed fences this master if another one is of a later epoch, and says so.
func (q *Quorum) heed(p *clusterpb.Peer) bool {
	later := fences(p, q.identity.ClusterID, q.identity.Recovery.Epoch)
	if later {
		q.cfg.Fence("master " + p.GetJournalAddress())
	}
	return later
}

// KeptAll says whether a recovery has kept every committed entry of a journal of an epoch that ends at last.
func KeptAll(r raftlog.Recovery, epoch uint64, last raftlog.Position) bool {
	return r.Before == epoch && last.Compare(r.Last) <= 0
}

// PlanRecovery asks all other masters, and decides whether this one may go on alone. Their answers may fence it.
func (q *Quorum) PlanRecovery(ctx context.Context, mode clusterpb.RecoverRequest_Mode, fenced func() bool) (*clusterpb.RecoveryPlan, error) {
	others := q.otherMasters()
	answered := q.peerConns.exchangeAll(ctx, others, q.peer())
	for _, p := range answered {
		q.heed(p)
	}
	if fenced() || q.Removed() {
		return nil, Refusal(syscall.EPERM, "%s is no longer a member of its cluster: nothing can be recovered from it", q.cfg.Self.Journal)
	}
	if err := ctx.Err(); err != nil {
		return nil, err // the others had no time to answer
	}
	return decideRecovery(q.peer(), others, answered, mode)
}

// AwaitRecovery waits until the cluster of a fenced master has a leader in a later epoch. found is false if ctx ends first.
func (q *Quorum) AwaitRecovery(ctx context.Context, old raftlog.Identity) (r raftlog.Recovery, found bool) {
	q.log.Warn("this master is fenced: waiting for the leader of the recovered cluster", "at", q.otherConfigured())
	for ; ctx.Err() == nil; retry.For(ctx, 2*q.cfg.Heartbeat) {
		for _, p := range q.peerConns.exchangeAll(ctx, q.otherConfigured(), q.peer()) {
			if fences(p, old.ClusterID, old.Recovery.Epoch) && p.GetLeader() != 0 {
				q.search.note(p)
				return recoveryOf(p.GetRecovery()), true
			}
		}
	}
	return r, false
}

func recoveryOf(r *clusterpb.Recovery) raftlog.Recovery {
	return raftlog.Recovery{Epoch: r.GetEpoch(), Before: r.GetBefore(), Last: positionOf(r.GetLast())}
}

func recoveryMessage(r raftlog.Recovery) *clusterpb.Recovery {
	return &clusterpb.Recovery{Epoch: r.Epoch, Before: r.Before, Last: positionMessage(r.Last)}
}

func positionOf(p *clusterpb.Position) raftlog.Position {
	return raftlog.Position{Term: p.GetTerm(), Index: p.GetIndex()}
}

func positionMessage(p raftlog.Position) *clusterpb.Position {
	return &clusterpb.Position{Term: p.Term, Index: p.Index}
}
