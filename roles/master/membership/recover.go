package membership

import (
	"cmp"
	"context"
	"slices"
	"syscall"

	"goosefs/internal/retry"
	"goosefs/internal/wire/clusterpb"
	"goosefs/raftlog"
)

// decideRecovery decides whether the master me may go on alone. It has asked the masters at others, and some have answered. A refusal is
// EALREADY if the cluster needs no recovery.
func decideRecovery(me *clusterpb.Peer, others []string, answered []*clusterpb.Peer, mode clusterpb.RecoverRequest_Mode) (*clusterpb.RecoveryPlan, error) {
	refuse := func(errno syscall.Errno, format string, args ...any) (*clusterpb.RecoveryPlan, error) {
		return nil, Refusal(errno, format, args...)
	}
	if _, known := clusterpb.RecoverRequest_Mode_name[int32(mode)]; !known {
		return refuse(syscall.ENOTSUP, "this master does not know recovery mode %d: upgrade it", mode)
	}
	if len(me.GetMembers()) == 0 {
		return refuse(syscall.ENODATA, "%s has not received the journal yet: nothing can be recovered from it", me.GetJournalAddress())
	}
	all := append([]*clusterpb.Peer{me}, answered...)
	plan, best := &clusterpb.RecoveryPlan{}, me
	var kept []uint64
	var unaccounted string
	for _, addr := range append([]string{me.GetJournalAddress()}, others...) {
		member := &clusterpb.RecoveryPlan_Member{JournalAddress: addr}
		plan.Members = append(plan.Members, member)
		i := slices.IndexFunc(all, func(p *clusterpb.Peer) bool { return p.GetJournalAddress() == addr })
		if i < 0 {
			unaccounted = addr
			continue
		}
		switch p := all[i]; {
		case p.GetClusterId() == 0, fences(me, p.GetClusterId(), p.GetRecovery().GetEpoch()):
			member.Journal = clusterpb.RecoveryPlan_Member_GONE
		case p.GetClusterId() != me.GetClusterId():
			return refuse(syscall.EPERM, "%s belongs to another cluster (%s): stop it and empty its folders first", addr, ClusterName(p.GetClusterId()))
		case p.GetLeader() != 0:
			return refuse(syscall.EALREADY, "%s knows a leader: the cluster needs no recovery", addr)
		default:
			member.Journal, member.Last = clusterpb.RecoveryPlan_Member_KEPT, p.GetLast()
			kept = append(kept, p.GetMemberId())
			if p.GetLast() == nil { // it is starting
				unaccounted = addr
			} else if cmp.Or(positionOf(p.GetLast()).Compare(positionOf(best.GetLast())), cmp.Compare(best.GetJournalAddress(), addr)) > 0 {
				best = p // of equal journals all masters choose the same one
			}
		}
	}
	voters, running := 0, 0
	for _, member := range me.GetMembers() {
		if !member.GetLearner() {
			if voters++; slices.Contains(kept, member.GetId()) {
				running++
			}
		}
	}
	switch {
	case running > voters/2:
		return refuse(syscall.EALREADY, "%d of %d masters run with their journals: they can elect a leader, and need no recovery", running, voters)
	case best != me:
		plan.Better = best.GetAddress()
	case mode == clusterpb.RecoverRequest_IF_GONE && unaccounted != "":
		return refuse(syscall.EBUSY, "%s may still have a newer journal", unaccounted)
	}
	return plan, nil
}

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
	for ; ctx.Err() == nil; retry.Sleep(ctx, 2*q.cfg.Heartbeat) {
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
