package membership

import (
	"cmp"
	"slices"
	"syscall"

	"goosefs/internal/wire/clusterpb"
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
