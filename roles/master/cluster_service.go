package master

import (
	"cmp"
	"context"
	"slices"

	"goosefs/internal/wire/clusterpb"
	"goosefs/raftlog"
	"goosefs/roles/master/membership"
)

// clusterService answers questions about the cluster.
type clusterService struct {
	clusterpb.UnimplementedClusterServer
	*Master
}

// Status is what this master knows of all.
func (s *clusterService) Status(ctx context.Context, _ *clusterpb.StatusRequest) (*clusterpb.ClusterStatus, error) {
	st, stats := s.core.Raft.Status(), s.core.Store.Stats()
	leader := s.core.LeaderAddress()
	_, notReady := s.core.Leads()
	reply := &clusterpb.ClusterStatus{
		Leader: membership.ReachableBy(ctx, leader), Version: s.options.Version, StartTimeMs: s.core.Started.UnixMilli(), NowMs: s.core.Now().UnixMilli(),
		AnsweredBy: membership.ReachableBy(ctx, s.self.Address), Term: st.Term, Applied: stats.Applied,
		Files: stats.Files, Directories: stats.Dirs, WebPort: int32(s.options.WebPort), SafeMode: leader == "" || leader == s.self.Address && notReady != nil,
	}
	reply.ClusterId, reply.Problems, reply.JournalFull = membership.ClusterName(s.core.Identity.ClusterID), append(s.core.Quorum.Problems(), secretProblems(s.core)...), st.Full || s.core.Store.Full() || s.core.Quorum.DisksFull()
	reply.Epoch, reply.Release, reply.Console = s.core.Identity.Recovery.Epoch, s.options.Release, s.visitors.URL()
	reply.Hints = append(restoreHints(s.core.Store, s.options.hasTLS(), s.core.Now()), s.upgradeHints()...)
	for _, member := range s.inConfigOrder(st.Members) {
		addr := s.core.Quorum.ClientAddress(member.Member)
		reply.Masters = append(reply.Masters, &clusterpb.Master{
			Id: member.ID, Address: membership.ReachableBy(ctx, addr), JournalAddress: member.Address, Learner: member.Learner,
			Leader: addr == leader && leader != "", Available: member.Active,
		})
	}
	return reply, nil
}

// inConfigOrder are the members in the order of the configuration, then those that came later.
func (m *Master) inConfigOrder(members []raftlog.MemberStatus) []raftlog.MemberStatus {
	place := func(s raftlog.MemberStatus) int {
		i := slices.IndexFunc(m.options.Masters, func(c Member) bool { return c.Journal == s.Address })
		if i < 0 {
			return len(m.options.Masters)
		}
		return i
	}
	slices.SortStableFunc(members, func(a, b raftlog.MemberStatus) int {
		return cmp.Or(cmp.Compare(place(a), place(b)), cmp.Compare(a.Address, b.Address))
	})
	return members
}

// ListWorkers lists the workers that report to this master.
func (s *clusterService) ListWorkers(ctx context.Context, _ *clusterpb.ListWorkersRequest) (*clusterpb.WorkerList, error) {
	if _, err := s.core.Leads(); err != nil {
		return nil, err
	}
	return &clusterpb.WorkerList{Workers: s.core.Workers.Status(s.core.Now())}, nil
}
