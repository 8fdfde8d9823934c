package shell

import (
	"context"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/client"
)

const (
	votePause   = 200 * time.Millisecond
	learnerGone = time.Minute // for which a new master may be out of the leader's reach
)

// awaitVote returns when a new master votes, and every master that answers knows it: one that does not would not ask for its vote.
// The copy of the journal may take long, so there is no limit while the new master answers the leader.
func awaitVote(ctx context.Context, c cluster, addr string) error {
	for heard := time.Now(); ; {
		state, err := leading(ctx, c)
		if err != nil {
			return err
		}
		added, member := memberAt(state, addr)
		switch {
		case !member:
			return faultf("quorum", addr, syscall.ENOENT, "%s was removed from the quorum before it had a vote", addr)
		case !added.Learner && allKnowVoter(ctx, c, state, addr):
			return nil
		case added.Available:
			heard = time.Now()
		case time.Since(heard) > learnerGone:
			return faultf("quorum", addr, syscall.EHOSTUNREACH, "%s was added, but has stopped answering and cannot vote. See its log; it gets its vote when it is back", addr)
		}
		select {
		case <-time.After(votePause):
		case <-ctx.Done():
			return faultf("quorum", addr, syscall.EINTR, "interrupted; %s has no vote yet, and goes on copying the journal", addr)
		}
	}
}

func allKnowVoter(ctx context.Context, c cluster, state client.Cluster, addr string) bool {
	return !slices.ContainsFunc(state.Masters, func(m client.Master) bool {
		if !m.Available {
			return m.JournalAddress == addr
		}
		its, err := c.ClusterOf(ctx, m.Address)
		added, member := memberAt(its, addr)
		return err == nil && (!member || added.Learner)
	})
}

func memberAt(state client.Cluster, addr string) (m client.Master, found bool) {
	i := slices.IndexFunc(state.Masters, func(m client.Master) bool { return m.JournalAddress == addr })
	if i < 0 {
		return m, false
	}
	return state.Masters[i], true
}
