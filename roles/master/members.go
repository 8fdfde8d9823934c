package master

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/raftlog"
	"goosefs/wire"
	"goosefs/wire/clusterpb"
)

// What a leader does about the members of the log. New ones come as learners and get a vote once they have the log;
// one that lost its disk comes back with a new id, in the place of the old one; a leader whose disk is full or slow
// lets another lead (leader_transfer.go).

// addMember takes the master at addr in, if it runs there with an empty folder. In the place of a member at the same
// address that does not live any more it is put by removing that one first.
func (m *Master) addMember(ctx context.Context, addr string) error {
	p, err := m.peerConns.exchange(ctx, addr, m.peer())
	switch {
	case err != nil:
		return &raftError{fmt.Sprintf("no master answers at %s: start it, with an empty folder, and with this master among its goosefs.master.embedded.journal.addresses", addr), syscall.EHOSTUNREACH}
	case p.GetClusterId() == m.identity.ClusterID && m.raft.Removed(p.GetMemberId()):
		return &raftError{addr + " was removed from this cluster: stop it, run goosefs fsadmin journal rejoin there, and start it again first", syscall.EPERM}
	case p.GetClusterId() == m.identity.ClusterID:
		return &raftError{addr + " is already a member", syscall.EEXIST}
	case p.GetClusterId() != 0:
		return &raftError{fmt.Sprintf("%s belongs to another cluster (%s): empty its folders first", addr, clusterName(p.GetClusterId())), syscall.EPERM}
	case p.GetJournalAddress() != addr:
		return &raftError{fmt.Sprintf("the master at %s reports its address as %s", addr, p.GetJournalAddress()), syscall.EINVAL}
	}
	if err := m.wantFenceable(p); err != nil {
		return err
	}
	for _, member := range m.raft.Status().Members {
		if member.ID == p.GetMemberId() {
			return nil // it is about to find out
		}
		if member.Address != addr {
			continue
		}
		if member.Active && !member.Learner {
			return &raftError{addr + " was active a moment ago; a master with an empty folder cannot replace it yet", syscall.EBUSY}
		}
		m.log.Info("a master lost its folder: removing its old member", "address", addr, "member", member.ID)
		if err := m.raft.Remove(ctx, member.ID); err != nil {
			return err
		}
	}
	err = m.raft.AddLearner(ctx, raftlog.Member{ID: p.GetMemberId(), Address: addr, Clients: p.GetAddress()})
	m.transport.setMembers(m.raft.Members()) // the new one waits for the journal
	return err
}

// maintainMembers looks after the members for as long as this master leads.
func (m *Master) maintainMembers(t *term) {
	for pause(t.ctx, m.maintainInterval()) {
		m.promote(t.ctx)
		m.updateAddresses(t.ctx)
		m.transferFromBadDisk(t.ctx)
	}
}

// maintainInterval is short while somebody waits for a vote.
func (m *Master) maintainInterval() time.Duration {
	for _, member := range m.raft.Status().Members {
		if member.Learner {
			return m.options.Heartbeat
		}
	}
	return min(peerInterval, 10*m.options.Heartbeat)
}

// promote gives learners a vote that have the log and can be met.
func (m *Master) promote(ctx context.Context) {
	status := m.raft.Status()
	for _, member := range status.Members {
		if !member.Learner || member.Match == 0 || !member.Active {
			continue
		}
		p, err := m.peerConns.exchange(ctx, member.Address, m.peer())
		if err != nil || p.GetMemberId() != member.ID || p.GetClusterId() != status.ClusterID {
			continue
		}
		err = m.raft.Promote(ctx, member.ID)
		if err == nil {
			m.log.Info("master is now a voter", "address", member.Address, "member", member.ID)
		} else if !errors.Is(err, syscall.EAGAIN) && ctx.Err() == nil {
			m.log.Warn("cannot make master a voter", "address", member.Address, "reason", err)
		}
	}
}

// updateAddresses writes down where members can be reached now: where clients find each, and a single master that moved.
func (m *Master) updateAddresses(ctx context.Context) {
	is := map[uint64]raftlog.Member{m.identity.ID: m.member()}
	for _, p := range m.peers.recent(time.Now()) {
		is[p.GetMemberId()] = raftlog.Member{ID: p.GetMemberId(), Address: p.GetJournalAddress(), Clients: p.GetAddress()}
	}
	for _, known := range m.raft.Members() {
		now, met := is[known.ID]
		if !met || now == known || now.Address == "" || now.Clients == "" {
			continue
		}
		if err := m.raft.Readdress(ctx, now); err != nil && ctx.Err() == nil {
			m.log.Warn("cannot record a master's new address yet", "was", known.Address, "is", now.Address, "reason", err)
		}
	}
}

// checkDiskSpace refuses what would have to be written to a full disk. Whoever changes an under file system first asks before
// that. If only this master's disk is full, another one is about to lead, and the client tries again.
func (m *Master) checkDiskSpace() error {
	full := m.store.Full() || m.raft.Full()
	switch {
	case m.disksFull.Load(), full && len(m.raft.Members()) < 3:
		return raftlog.ErrFull
	case full:
		return wire.NotLeader("")
	}
	return nil
}

// logsOnFullDisk reports whether a command may use the journal's spare, and takes that: it only records what an under file system
// has, and reads need it.
func (m *Master) logsOnFullDisk(c command) bool {
	switch c := c.(type) {
	case metastore.LoadEntries:
	case metastore.SetAttribute:
		if !c.FromSource {
			return false
		}
	default:
		return false
	}
	return m.raft.TakeSpare(len(c.Encode()))
}

// memberAt finds the member at a journal address.
func (m *Master) memberAt(addr string) (raftlog.MemberStatus, error) {
	for _, member := range m.raft.Status().Members {
		if member.Address == addr {
			return member, nil
		}
	}
	return raftlog.MemberStatus{}, &raftError{fmt.Sprintf("%s is not one of the masters; goosefs fsadmin journal quorum info -domain MASTER lists them", addr), syscall.ENOENT}
}

// journalAddress is where raft reaches a member.
func (m *Master) journalAddress(id uint64) string {
	for _, p := range m.raft.Members() {
		if p.ID == id {
			return p.Address
		}
	}
	return fmt.Sprintf("%x", id)
}

// clientAddress is where clients reach a member: as the log says, or, of one that an older program wrote down, as the
// configuration does.
func (m *Master) clientAddress(p raftlog.Member) string {
	if p.Clients != "" {
		return p.Clients
	}
	for _, c := range m.options.Masters {
		if c.Journal == p.Address {
			return c.Address
		}
	}
	return ""
}

// raftError is a refusal about members, in words for a person.
type raftError struct {
	text  string
	errno syscall.Errno
}

func (e *raftError) Error() string { return e.text }
func (e *raftError) Unwrap() error { return e.errno }

// problems are what is wrong with masters, a line each.
func (m *Master) problems() (lines []string) {
	if !m.inCluster.Load() {
		return nil
	}
	accused, status := m.peers.divergedMembers(), m.raft.Status()
	met := make(map[uint64]*clusterpb.Peer)
	for _, p := range append(m.peers.recent(time.Now()), m.peer()) {
		met[p.GetMemberId()] = p
	}
	strangers := m.peers.foreign(time.Now())
	say := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	for _, member := range status.Members {
		if how := accused[member.ID]; how != "" {
			say("Master %s is out of service: %s. Stop it, run goosefs fsadmin journal rejoin there, and start it again.", member.Address, how)
			continue
		}
		lines = append(lines, met[member.ID].GetProblems()...)
		switch p := met[member.ID]; {
		case p == nil && strangers[member.Address] != 0: // said below
		case p == nil:
			say("Master %s does not answer. Start it, or check the network between it and the other masters.", member.Address)
		case p.GetFull():
			say("Master %s has a full disk: it accepts no changes until space is free. Remove other files there, or enlarge the disk.", member.Address)
		case p.GetSlow():
			say("Master %s has a slow disk: a sync of its journal takes more than a second. Stop what else writes there, or move goosefs.master.journal.folder to a faster disk.", member.Address)
		case member.Learner:
			say("Master %s is not a voter yet: it is fetching the journal. Wait until it has a vote.", member.Address)
		}
	}
	for _, id := range m.incarnations.duplicated(time.Now()) {
		say("Two processes run as master %s: its folder was copied. Stop the copy.", m.journalAddress(id))
	}
	for _, addr := range slices.Sorted(maps.Keys(strangers)) {
		say("Master %s belongs to another cluster (%s). To move it to this cluster, stop it, run goosefs fsadmin journal rejoin there, and start it again."+
			" That erases its journal: if it is the last one with your files, stop and empty the other masters instead, and run goosefs fsadmin journal recover.", addr, clusterName(strangers[addr]))
	}
	if status.Removed || m.removed.Load() {
		say("Master %s was removed from the cluster. To bring it back, stop it, run goosefs fsadmin journal rejoin there, and start it again.", m.self.Journal)
	}
	return append(lines, m.secretProblems()...)
}
