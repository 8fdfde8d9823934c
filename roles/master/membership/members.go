package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire/clusterpb"
	"goosefs/raftlog"

	"google.golang.org/grpc"
)

// What a leader does about the members of the log. New ones come as learners and get a vote once they have the log;
// one that lost its disk comes back with a new id, in the place of the old one; a leader whose disk is full or slow
// lets another lead.

// Add takes a master in as a learner. It gets a vote once it has the log.
func (q *Quorum) Add(ctx context.Context, addr string) error {
	q.adding.Lock()
	defer q.adding.Unlock()
	return q.addMember(ctx, addr)
}

// addMember takes the master at addr in, if it runs there with an empty folder. In the place of a member at the same
// address that does not live any more it is put by removing that one first.
func (q *Quorum) addMember(ctx context.Context, addr string) error {
	p, err := q.peerConns.exchange(ctx, addr, q.peer(), grpc.WaitForReady(true)) // the connection may have failed a moment ago
	switch {
	case err != nil:
		return &raftError{fmt.Sprintf("no master answers at %s: start it, with an empty folder, and with this master among its goosefs.master.embedded.journal.addresses", addr), syscall.EHOSTUNREACH}
	case p.GetClusterId() == q.identity.ClusterID && q.raft.Removed(p.GetMemberId()):
		return &raftError{addr + " was removed from this cluster: stop it, run goosefs fsadmin journal rejoin there, and start it again first", syscall.EPERM}
	case p.GetClusterId() == q.identity.ClusterID:
		return &raftError{addr + " is already a member", syscall.EEXIST}
	case p.GetClusterId() != 0:
		return &raftError{fmt.Sprintf("%s belongs to another cluster (%s): empty its folders first", addr, ClusterName(p.GetClusterId())), syscall.EPERM}
	case p.GetJournalAddress() != addr:
		return &raftError{fmt.Sprintf("the master at %s reports its address as %s", addr, p.GetJournalAddress()), syscall.EINVAL}
	}
	if err := q.cfg.Admit(p); err != nil {
		return err
	}
	for _, member := range q.raft.Status().Members {
		if member.ID == p.GetMemberId() {
			return nil // it is about to find out
		}
		if member.Address != addr {
			continue
		}
		if member.Active && !member.Learner {
			return &raftError{addr + " was active a moment ago; a master with an empty folder cannot replace it yet", syscall.EBUSY}
		}
		q.log.Info("a master lost its folder: removing its old member", "address", addr, "member", member.ID)
		if err := q.raft.Remove(ctx, member.ID); err != nil {
			return err
		}
	}
	q.updateAddresses(ctx) // a master that ran alone may still be recorded as localhost
	err = q.raft.AddLearner(ctx, raftlog.Member{ID: p.GetMemberId(), Address: addr, Clients: p.GetAddress()})
	q.transport.setMembers(q.raft.Members()) // the new one waits for the journal
	return err
}

// Maintain looks after the members for as long as this master leads.
func (q *Quorum) Maintain(ctx context.Context) {
	for retry.Sleep(ctx, q.maintainInterval()) {
		q.promote(ctx)
		q.updateAddresses(ctx)
		q.transferFromBadDisk(ctx)
	}
}

// maintainInterval is short while somebody waits for a vote.
func (q *Quorum) maintainInterval() time.Duration {
	for _, member := range q.raft.Status().Members {
		if member.Learner {
			return q.cfg.Heartbeat
		}
	}
	return min(peerInterval, 10*q.cfg.Heartbeat)
}

// promote gives learners a vote that have the log and can be met.
func (q *Quorum) promote(ctx context.Context) {
	status := q.raft.Status()
	for _, member := range status.Members {
		if !member.Learner || member.Match == 0 || !member.Active {
			continue
		}
		p, err := q.peerConns.exchange(ctx, member.Address, q.peer())
		if err != nil || p.GetMemberId() != member.ID || p.GetClusterId() != status.ClusterID {
			continue
		}
		err = q.raft.Promote(ctx, member.ID)
		if err == nil {
			q.log.Info("master is now a voter", "address", member.Address, "member", member.ID)
		} else if !errors.Is(err, syscall.EAGAIN) && ctx.Err() == nil {
			q.log.Warn("cannot make master a voter", "address", member.Address, "reason", err)
		}
	}
}

// updateAddresses writes down where members can be reached now: where clients find each, and a single master that moved.
func (q *Quorum) updateAddresses(ctx context.Context) {
	is := map[uint64]raftlog.Member{q.identity.ID: q.Member()}
	for _, p := range q.peers.recent(time.Now()) {
		is[p.GetMemberId()] = raftlog.Member{ID: p.GetMemberId(), Address: p.GetJournalAddress(), Clients: p.GetAddress()}
	}
	for _, known := range q.raft.Members() {
		now, met := is[known.ID]
		if !met || now == known || now.Address == "" || now.Clients == "" {
			continue
		}
		if err := q.raft.Readdress(ctx, now); err != nil && ctx.Err() == nil {
			q.log.Warn("cannot record a master's new address yet", "was", known.Address, "is", now.Address, "reason", err)
		}
	}
}

// MemberAt finds the member at a journal address.
func (q *Quorum) MemberAt(addr string) (raftlog.MemberStatus, error) {
	for _, member := range q.raft.Status().Members {
		if member.Address == addr {
			return member, nil
		}
	}
	return raftlog.MemberStatus{}, &raftError{fmt.Sprintf("%s is not one of the masters; goosefs fsadmin journal quorum info -domain MASTER lists them", addr), syscall.ENOENT}
}

// JournalAddress is where raft reaches a member.
func (q *Quorum) JournalAddress(id uint64) string {
	for _, p := range q.raft.Members() {
		if p.ID == id {
			return p.Address
		}
	}
	return fmt.Sprintf("%x", id)
}

// ClientAddress is where clients reach a member: as the log says, or, of one that journal format 1 has recorded, as the
// configuration does.
func (q *Quorum) ClientAddress(p raftlog.Member) string {
	if p.ID == q.identity.ID {
		return q.cfg.Self.Address
	}
	if p.Clients != "" {
		return p.Clients
	}
	for _, c := range q.cfg.Configured {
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

// Refusal is an error with an errno and these words alone.
func Refusal(errno syscall.Errno, format string, args ...any) error {
	return &raftError{fmt.Sprintf(format, args...), errno}
}

func (e *raftError) Error() string { return e.text }
func (e *raftError) Unwrap() error { return e.errno }

// Problems are what is wrong with masters, a line each.
func (q *Quorum) Problems() (lines []string) {
	accused, status := q.peers.divergedMembers(), q.raft.Status()
	met := make(map[uint64]*clusterpb.Peer)
	for _, p := range append(q.peers.recent(time.Now()), q.peer()) {
		met[p.GetMemberId()] = p
	}
	strangers := q.peers.foreign(time.Now())
	say := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	for _, member := range status.Members {
		if how := accused[member.ID]; how != "" {
			say("Master %s is out of service: %s. Stop it, run goosefs fsadmin journal rejoin there, and start it again.", member.Address, how)
			continue
		}
		for _, problem := range met[member.ID].GetProblems() {
			if !slices.Contains(lines, problem) { // several masters refuse the same process
				lines = append(lines, problem)
			}
		}
		switch p := met[member.ID]; {
		case p == nil && strangers[member.Address] != nil: // said below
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
	for _, id := range q.incarnations.duplicated(time.Now()) {
		say("Two processes run as master %s: its folder was copied. Stop the copy.", q.JournalAddress(id))
	}
	lines = append(lines, q.conflicts()...)
	if q.standing.Load() != int32(clusterpb.Peer_YIELDED) {
		for _, addr := range neverJoined(met, q.raft.EverMembers(), strangers) {
			say("Master %s is listed, but has not joined %s. Start or restart it with the same list of masters. "+
				"If it runs, see its log, and open that port for the other masters. If it is not to come, take it off their lists.", addr, q.cfg.Self.Journal)
		}
	}
	if status.Removed || q.removed.Load() {
		say("Master %s was removed from the cluster. To bring it back, stop it, run goosefs fsadmin journal rejoin there, and start it again.", q.cfg.Self.Journal)
	}
	return lines
}

// neverJoined returns the journal addresses that a member lists, and that no member ever had. Lists may still name a master that was removed.
// Masters of other clusters are conflicts.
func neverJoined(members map[uint64]*clusterpb.Peer, ever []raftlog.Member, strangers map[string]*clusterpb.Peer) (addrs []string) {
	if len(ever) == 0 { // this master has yet to get the journal
		return nil
	}
	joined := make(map[string]bool)
	for _, m := range ever {
		joined[m.Address] = true
	}
	for _, p := range members {
		joined[p.GetJournalAddress()] = true // it may have moved
		addrs = append(addrs, p.GetListed()...)
	}
	slices.Sort(addrs)
	return slices.DeleteFunc(slices.Compact(addrs), func(addr string) bool { return joined[addr] || strangers[addr] != nil })
}

// handleJoinRequest hears a master without a cluster that wants to come. It is taken in, on the leader, in the background.
func (q *Quorum) handleJoinRequest(other *clusterpb.Peer) error {
	if role, _ := q.raft.Watch(); !role.Leading || !q.settled() {
		return nil // the leader hears it too, and answers
	}
	addr := other.GetJournalAddress()
	if !q.mayJoin(addr) {
		return fmt.Errorf("%s is not one of the masters; to add it, run: goosefs fsadmin journal quorum add -domain MASTER -address %s", addr, addr)
	}
	if err := q.cfg.Admit(other); err != nil {
		return err
	}
	if !q.adding.TryLock() {
		return nil // it will ask again
	}
	leads := q.cfg.Lead(func(ctx context.Context) {
		defer q.adding.Unlock()
		ctx, cancel := context.WithTimeout(ctx, addMemberTimeout)
		defer cancel()
		if err := q.addMember(ctx, addr); err != nil && ctx.Err() == nil {
			q.log.Info("cannot add master yet", "address", addr, "reason", err)
		}
	})
	if !leads {
		q.adding.Unlock()
	}
	return nil
}

// mayJoin says whether a master at addr may come without being told to: it is one of the configuration, or the
// address of a member.
func (q *Quorum) mayJoin(addr string) bool {
	return slices.ContainsFunc(q.cfg.Configured, func(c Member) bool { return c.Journal == addr }) ||
		slices.ContainsFunc(q.raft.Members(), func(p raftlog.Member) bool { return p.Address == addr })
}

const addMemberTimeout = 10 * time.Second

// slowDiskLimit is for how long each sync of a leader's journal has to be slow before another is to lead.
const slowDiskLimit = 10 * time.Second

// transferFromBadDisk lets another lead if this leader's disk is full or slow and the other's is not; and notes whether so many
// are full that nothing could be agreed on.
func (q *Quorum) transferFromBadDisk(ctx context.Context) {
	me := q.peer()
	met := map[uint64]*clusterpb.Peer{me.GetMemberId(): me}
	for _, p := range q.peers.recent(time.Now()) {
		met[p.GetMemberId()] = p
	}
	d := decideTransfer(q.raft.Status().Members, met, me, q.raft.Slow())
	q.disksFull.Store(d.disksFull)
	if d.target == 0 {
		return
	}
	q.log.Warn("transferring leadership to another master", "reason", d.reason, "master", q.JournalAddress(d.target))
	if err := q.raft.TransferLeadership(ctx, d.target); err != nil && ctx.Err() == nil {
		q.log.Warn("leadership transfer failed", "reason", err)
	}
}

// transferDecision is what decideYield decides.
type transferDecision struct {
	disksFull bool   // too many disks are full: nothing could be agreed on
	target    uint64 // who is to lead; 0: nobody else
	reason    string
}

// decideTransfer decides, from what the masters said last, whether the leader me does better to hand over. slow is for how
// long its disk has been so. A master that was not met may have space, and is no heir.
func decideTransfer(members []raftlog.MemberStatus, met map[uint64]*clusterpb.Peer, me *clusterpb.Peer, slow time.Duration) (d transferDecision) {
	voters, withSpace, fast := 0, 0, uint64(0)
	var target uint64
	for _, member := range members {
		if member.Learner {
			continue
		}
		voters++
		p := met[member.ID]
		if p.GetFull() {
			continue
		}
		withSpace++
		if p == nil || !member.Active || member.Leader {
			continue
		}
		target = member.ID
		if !p.GetSlow() {
			fast = member.ID
		}
	}
	d.disksFull = withSpace < voters/2+1
	switch {
	case d.disksFull:
	case me.GetFull() && target != 0:
		d.target, d.reason = target, "the disk is full"
		if fast != 0 {
			d.target = fast
		}
	case slow >= slowDiskLimit && fast != 0:
		d.target, d.reason = fast, "the disk is slow"
	}
	return d
}
