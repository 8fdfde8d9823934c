package membership

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc"
)

// Masters that list each other may have journals of different clusters, usually because each ran alone first.
//
// A master that is the only member of its journal, and lists others, decides when it starts. If it never had another member and holds
// nothing of a user's, it sets its journal aside and joins like an empty one. Otherwise it serves only if no rival does: a master of
// another cluster that lists it too. A master that serves never stops for a rival, and neither does a cluster of several members.
//
// Rivals that start together agree by their standing. Each announces STARTING before it asks, and the one with the lower address serves
// only once the other has YIELDED. So of two rivals that reach each other, at most one serves.
//
// Every conflict is in the log and in [Quorum.Problems], with the command that mends it.

// Introduce meets all masters, so that one of a later epoch can fence this one. It returns when this master may serve, or ctx ends.
func (q *Quorum) Introduce(ctx context.Context) {
	if !q.aloneAmongOthers() {
		q.setStanding(clusterpb.Peer_SETTLED)
		q.meetRivals(ctx)
		return
	}
	if q.ranAloneUnused(ctx) {
		q.log.Warn("this master ran alone and holds no user data: setting its journal aside to join the listed masters", "masters", q.otherConfigured())
		q.leave()
		<-ctx.Done()
		return
	}
	patience := silentElections * q.cfg.Election
	c := contest{patientUntil: time.Now().Add(patience), winners: make(map[string]bool)}
	for {
		answered := q.meetRivals(ctx)
		if ctx.Err() != nil {
			return
		}
		standing := c.decide(q.peer(), answered, time.Now())
		if standing == clusterpb.Peer_YIELDED {
			c.patientUntil = time.Now().Add(patience)
		}
		q.setStanding(standing)
		if standing == clusterpb.Peer_SETTLED || !retry.Sleep(ctx, 2*q.cfg.Heartbeat) {
			return
		}
	}
}

func (q *Quorum) meetRivals(ctx context.Context) []*clusterpb.Peer {
	answered := q.peerConns.exchangeAll(ctx, q.otherMasters(), q.peer())
	for _, p := range answered {
		if !q.heed(p) && p.GetClusterId() != q.identity.ClusterID {
			q.peers.noteForeign(p, time.Now())
		}
	}
	return answered
}

// aloneAmongOthers reports whether this master lists others, but is its cluster's only member. After a recovery that is intended.
func (q *Quorum) aloneAmongOthers() bool {
	members := q.raft.Members()
	return len(q.cfg.Configured) > 1 && len(members) == 1 && members[0].ID == q.identity.ID && q.identity.Recovery.Epoch == 0
}

// ranAloneUnused waits until the whole journal is applied, and reports whether nothing would be missed without it.
func (q *Quorum) ranAloneUnused(ctx context.Context) bool {
	for q.raft.AlwaysAlone() {
		attempt, cancel := context.WithTimeout(ctx, q.cfg.Election)
		err := q.raft.ReadIndex(attempt)
		cancel()
		if err == nil {
			return q.raft.AlwaysAlone() && q.cfg.Unused()
		}
		if !retry.Sleep(ctx, q.cfg.Heartbeat) {
			break
		}
	}
	return false
}

func (q *Quorum) setStanding(s clusterpb.Peer_Standing) { q.standing.Store(int32(s)) }

func (q *Quorum) settled() bool { return q.standing.Load() == int32(clusterpb.Peer_SETTLED) }

// contest is what a lone master has learned about its rivals.
type contest struct {
	patientUntil time.Time       // a rival that has no leader, or is still starting, is waited for until then
	winners      map[string]bool // the journal addresses of the rivals that it has yielded to; a silent one may only be restarting
}

// decide returns the next standing of a master that does not serve yet.
func (c contest) decide(me *clusterpb.Peer, answered []*clusterpb.Peer, now time.Time) clusterpb.Peer_Standing {
	yielded, undecided := me.GetStanding() == clusterpb.Peer_YIELDED, false
	for _, p := range answered {
		addr := p.GetJournalAddress()
		first := addr < me.GetJournalAddress()
		switch {
		case p.GetClusterId() == 0, p.GetClusterId() == me.GetClusterId(), !lists(p, me), p.GetStanding() == clusterpb.Peer_YIELDED:
			delete(c.winners, addr)
		case serves(p), p.GetLeader() != 0 && first:
			c.winners[addr] = true
		default:
			undecided = true
		}
	}
	switch {
	case len(c.winners) > 0:
		return clusterpb.Peer_YIELDED
	case yielded, undecided && now.Before(c.patientUntil):
		return clusterpb.Peer_STARTING
	}
	return clusterpb.Peer_SETTLED
}

func lists(p, other *clusterpb.Peer) bool {
	return slices.Contains(p.GetListed(), other.GetJournalAddress())
}

func serves(p *clusterpb.Peer) bool {
	return p.GetStanding() == clusterpb.Peer_SETTLED && p.GetLeader() != 0
}

// strayOf chooses which of two masters of different clusters is advised to move. Both sides choose the same.
func strayOf(a, b *clusterpb.Peer) (stray, kept *clusterpb.Peer) {
	weight := func(p *clusterpb.Peer) int {
		if !serves(p) {
			return 0
		}
		return len(p.GetMembers())
	}
	if cmp.Or(cmp.Compare(weight(a), weight(b)), cmp.Compare(b.GetJournalAddress(), a.GetJournalAddress())) < 0 {
		return a, b
	}
	return b, a
}

// describeConflict says that two masters are in different clusters, and how to mend that.
func describeConflict(a, b *clusterpb.Peer) string {
	stray, kept := strayOf(a, b)
	first := ""
	switch {
	case len(stray.GetListed()) == 0:
		first = "upgrade it, and "
	case !lists(stray, kept) || len(kept.GetListed()) > 0 && !lists(kept, stray):
		first = "start all masters with the same list of masters, and "
	}
	return fmt.Sprintf("Master %s belongs to another cluster (%s) than %s (%s), with another namespace. To have it join, %srun goosefs fsadmin journal rejoin -address %s -cluster %[2]s"+
		" (its journal is set aside, not deleted). To keep its namespace instead, do that with each master of the other cluster.",
		stray.GetJournalAddress(), ClusterName(stray.GetClusterId()), kept.GetJournalAddress(), ClusterName(kept.GetClusterId()), first, stray.GetAddress())
}

// conflicts describes each way in which the listed masters are not one cluster.
func (q *Quorum) conflicts() (lines []string) {
	me, foreign := q.peer(), q.peers.foreign(time.Now())
	yielded := me.GetStanding() == clusterpb.Peer_YIELDED
	for _, p := range foreign {
		if !yielded || p.GetStanding() != clusterpb.Peer_YIELDED { // both are to join a third
			lines = append(lines, describeConflict(me, p))
		}
	}
	slices.Sort(lines)
	if yielded && len(lines) == 0 {
		return []string{fmt.Sprintf("Master %s does not serve, because a listed master of another cluster did, which is silent now. Start that one, or restart this one if it is gone for good.", q.cfg.Self.Journal)}
	}
	return lines
}

// logConflicts logs the conflicts with other clusters that are not among those logged before, and returns all.
func (q *Quorum) logConflicts(logged []string) []string {
	me := q.peer()
	if me.GetStanding() == clusterpb.Peer_STARTING || q.settled() && len(q.peers.foreign(time.Now())) == 0 {
		return nil
	}
	lines := q.conflicts()
	for _, line := range lines {
		if !slices.Contains(logged, line) {
			q.log.Error("the masters are not one cluster", "serving", serves(me), "problem", line)
		}
	}
	return lines
}

// Service returns the server of the calls that administrators make about this master's membership.
func (q *Quorum) Service() clusterpb.MembershipServer { return membershipService{quorum: q} }

type membershipService struct {
	clusterpb.UnimplementedMembershipServer
	quorum *Quorum
}

// Rejoin has this master leave the named cluster, if there is another one to join. The name makes a repeated command harmless.
func (s membershipService) Rejoin(ctx context.Context, req *clusterpb.RejoinRequest) (*clusterpb.RejoinReply, error) {
	q := s.quorum
	own := ClusterName(q.identity.ClusterID)
	if req.GetClusterId() != own {
		return nil, Refusal(syscall.EINVAL, "%s belongs to cluster %s, not to %q: nothing has changed", q.cfg.Self.Address, own, req.GetClusterId())
	}
	reachesAnother := func(wait bool) bool {
		return slices.ContainsFunc(q.peerConns.exchangeAll(ctx, q.otherConfigured(), q.peer(), grpc.WaitForReady(wait)), func(p *clusterpb.Peer) bool {
			return p.GetClusterId() != 0 && p.GetClusterId() != q.identity.ClusterID
		})
	}
	if !reachesAnother(false) && !reachesAnother(true) { // a master that has just started is dialed only after a pause
		return nil, Refusal(syscall.EINVAL, "%s reaches no listed master of another cluster, so it has none to join: nothing has changed", q.cfg.Self.Address)
	}
	q.log.Warn("an administrator has this master set its journal aside and join the listed masters", "cluster", own)
	q.leaving.Store(true)
	return &clusterpb.RejoinReply{}, nil
}

// incarnations finds out when two processes say that they are the same member: somebody copied a folder. Each process has a
// random number of its own. When the number of a member changes, the process was started again, and the old number is
// never heard any more, but for what was on its way. If it is, neither of the two is listened to until one is silent: whichever that
// is, the copy or the one that was copied.
type incarnations struct {
	inFlight       time.Duration // how long messages of a process that ended may still come
	conflictWindow time.Duration // with one of two silent for so long, the other is listened to again
	mu             struct {
		sync.Mutex
		members map[uint64]*memberIncarnations
	}
}

// memberIncarnations is what is known of one member.
type memberIncarnations struct {
	current  uint64
	since    time.Time
	lastSeen map[uint64]time.Time // by process, the present one and old ones: when it was last heard of
	conflict time.Time            // when an old process was last heard of beside the present one; zero: never
}

// newIncarnations: a process that is not listened to still says something in every election timeout or two, if it has a vote, and
// meets the others in every peerInterval in any case.
func newIncarnations(election time.Duration) *incarnations {
	l := &incarnations{inFlight: 3 * election, conflictWindow: max(10*election, 3*peerInterval)}
	l.mu.members = make(map[uint64]*memberIncarnations)
	return l
}

// check refuses what an old process of a member says, and both when two are alive.
func (l *incarnations) check(member, life uint64, now time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.mu.members[member]
	if m == nil {
		m = &memberIncarnations{current: life, since: now, lastSeen: make(map[uint64]time.Time)}
		l.mu.members[member] = m
	}
	_, known := m.lastSeen[life]
	silent := now.Sub(m.lastSeen[m.current]) > l.conflictWindow
	m.lastSeen[life] = now
	switch {
	case life == m.current:
	case !known:
		m.current, m.since = life, now
	case silent: // the old one outlived the present one
		m.current, m.since, m.conflict = life, now, time.Time{}
	default:
		if now.Sub(m.since) > l.inFlight {
			m.conflict = now
		}
		return duplicateMember(member)
	}
	if l.inConflict(m, now) {
		return duplicateMember(member)
	}
	return nil
}

func (l *incarnations) inConflict(m *memberIncarnations, now time.Time) bool {
	return !m.conflict.IsZero() && now.Sub(m.conflict) < l.conflictWindow
}

// duplicated are the members of which two processes are alive.
func (l *incarnations) duplicated(now time.Time) (members []uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, m := range l.mu.members {
		if l.inConflict(m, now) {
			members = append(members, id)
		}
	}
	return members
}

func duplicateMember(member uint64) error {
	return &fs.PathError{Op: "raft", Path: fmt.Sprintf("master %x: another process runs as this member; is its folder a copy?", member), Err: syscall.EPERM}
}
