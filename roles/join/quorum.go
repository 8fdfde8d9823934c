package join

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
)

// ownJournal is the address at which other masters reach this host's.
func ownJournal(c *conf.Conf) string {
	for _, addr := range c.JournalAddresses() {
		if host, _, _ := net.SplitHostPort(addr); host == c.String(masterProperty) {
			return addr
		}
	}
	return ""
}

// otherJournals are the journal addresses of all masters but this host's.
func otherJournals(c *conf.Conf) []string {
	return slices.DeleteFunc(slices.Clone(c.JournalAddresses()), func(addr string) bool { return addr == ownJournal(c) })
}

// leaderView returns the cluster as its leader sees it. Only the leader knows which masters answer.
func leaderView(ctx context.Context, f *client.FS) (client.Cluster, error) {
	leader, err := f.Leader(ctx)
	if err != nil {
		return client.Cluster{}, err
	}
	return f.ClusterOf(ctx, leader)
}

// replaced returns the member that a new master is meant to replace: the only one that is not in its list, unless that list is longer than the quorum.
func replaced(members []client.Master, listed []string) (client.Master, bool) {
	omitted := slices.DeleteFunc(slices.Clone(members), func(m client.Master) bool { return slices.Contains(listed, m.JournalAddress) })
	if len(omitted) > 1 { // the list may be older than another replacement
		omitted = slices.DeleteFunc(omitted, func(m client.Master) bool { return m.Available })
	}
	if len(omitted) != 1 || len(listed) > len(members) {
		return client.Master{}, false
	}
	return omitted[0], true
}

// enterQuorum has the leader take this host's master in, if there is a leader and the master is no member. It fails only if trying again cannot help.
func (h *localHost) enterQuorum(ctx context.Context, c *conf.Conf) error {
	f, err := h.Open(c, nil)
	if err != nil { // it has no certificate yet
		return nil
	}
	defer f.Close()
	own := ownJournal(c)
	state, err := f.Cluster(ctx)
	if err == nil && state.Leader != "" {
		state, err = f.ClusterOf(ctx, state.Leader)
	}
	if err != nil || state.Leader == "" || slices.ContainsFunc(state.Masters, func(m client.Master) bool { return m.JournalAddress == own }) {
		return nil
	}
	switch old, found := replaced(state.Masters, c.JournalAddresses()); {
	case !found:
	case old.Available:
		if _, err := f.ClusterOf(ctx, old.Address); err != nil { // the leader has yet to notice
			return nil
		}
		h.say("The master %s is not in the list, but it runs, so it stays: run goosefs leave there.", old.JournalAddress)
	case f.RemoveMaster(ctx, old.JournalAddress) != nil:
		return nil
	default:
		h.say("Removed the master %s, which does not answer and is not in the list.", old.JournalAddress)
	}
	switch err := f.AddMaster(ctx, own); {
	case errors.Is(err, syscall.EPERM):
		return fmt.Errorf("the master cannot join: %w", err)
	case err == nil:
		h.say("Added %s to the masters.", own)
	}
	return nil
}

// awaitVote returns when this host's master has the journal. Until then the cluster cannot spare another master.
func (h *localHost) awaitVote(ctx context.Context, c *conf.Conf) error {
	f, err := h.Open(c, nil)
	if err != nil {
		return err
	}
	defer f.Close()
	for began := time.Now(); ; {
		state, err := leaderView(ctx, f)
		i := slices.IndexFunc(state.Masters, func(m client.Master) bool { return m.JournalAddress == ownJournal(c) })
		switch {
		case err == nil && i < 0 && len(state.Masters) == 1 && hostOf(state.Leader) == c.String(masterProperty): // it has yet to record its new address
			return nil
		case err == nil && i < 0:
			return errors.New("this master has been removed from the cluster: run goosefs leave, and join again")
		case err == nil && !state.Masters[i].Learner:
			return nil
		case time.Since(began) > h.wait:
			return errors.Join(fmt.Errorf("the master has no vote after %s, and keeps trying: see goosefs fsadmin doctor masters", h.wait), err)
		}
		if err := pause(ctx); err != nil {
			return err
		}
	}
}

// changeTries is how often a change of the quorum is tried while the leader is busy with another, or hands over.
const changeTries = 50
