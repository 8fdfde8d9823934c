package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/raftlog"

	"google.golang.org/grpc"
)

// Masters meet every second, besides raft's messages: each learns how the others are, and whether their states are
// the same as its own. What is wrong is told by goosefs fsadmin doctor.

// peerInterval is how often.
const peerInterval = time.Second

// peers is what this master knows of the others, from meeting them.
type peers struct {
	mu struct {
		sync.Mutex
		members  map[uint64]peerReport
		diverged map[uint64]string     // members whose state is another one, and how that was seen
		foreign  map[string]peerReport // masters of other clusters, by journal address
	}
}

type peerReport struct {
	peer *clusterpb.Peer
	at   time.Time
}

func newPeers() *peers {
	a := &peers{}
	a.mu.members = make(map[uint64]peerReport)
	a.mu.diverged = make(map[uint64]string)
	a.mu.foreign = make(map[string]peerReport)
	return a
}

func (a *peers) note(p *clusterpb.Peer, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.members[p.GetMemberId()] = peerReport{p, now}
	delete(a.mu.foreign, p.GetJournalAddress())
}

// noteForeign notes a master that is not in this cluster. One without any cluster is about to join, and is no conflict.
func (a *peers) noteForeign(p *clusterpb.Peer, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if p.GetClusterId() == 0 {
		delete(a.mu.foreign, p.GetJournalAddress())
	} else {
		a.mu.foreign[p.GetJournalAddress()] = peerReport{p, now}
	}
}

// foreign returns those that were met lately, and forgets the others.
func (a *peers) foreign(now time.Time) map[string]*clusterpb.Peer {
	a.mu.Lock()
	defer a.mu.Unlock()
	found := make(map[string]*clusterpb.Peer)
	for addr, s := range a.mu.foreign {
		if now.Sub(s.at) < 5*peerInterval {
			found[addr] = s.peer
		} else {
			delete(a.mu.foreign, addr)
		}
	}
	return found
}

// recent are those that were met lately.
func (a *peers) recent(now time.Time) (peers []*clusterpb.Peer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, p := range a.mu.members {
		if now.Sub(p.at) < 5*peerInterval {
			peers = append(peers, p.peer)
		}
	}
	return peers
}

// noteDiverged remembers that a member's state is another one.
func (a *peers) noteDiverged(member uint64, how string) (isNew bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	_, known := a.mu.diverged[member]
	a.mu.diverged[member] = how
	return !known
}

// known are all that were met since this master started, also those that are down now.
func (a *peers) known() (peers []*clusterpb.Peer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, p := range a.mu.members {
		peers = append(peers, p.peer)
	}
	return peers
}

// removeExcept forgets all but the members.
func (a *peers) removeExcept(members []raftlog.Member) {
	a.mu.Lock()
	defer a.mu.Unlock()
	gone := func(id uint64) bool {
		return !slices.ContainsFunc(members, func(m raftlog.Member) bool { return m.ID == id })
	}
	for id := range a.mu.members {
		if gone(id) {
			delete(a.mu.members, id)
		}
	}
	for id := range a.mu.diverged {
		if gone(id) {
			delete(a.mu.diverged, id)
		}
	}
}

func (a *peers) divergedMembers() map[uint64]string {
	a.mu.Lock()
	defer a.mu.Unlock()
	copied := make(map[uint64]string)
	for id, how := range a.mu.diverged {
		copied[id] = how
	}
	return copied
}

// Watch meets the other members and the listed masters, until ctx ends.
func (q *Quorum) Watch(ctx context.Context) {
	var logged []string
	for retry.Sleep(ctx, peerInterval) {
		if q.leaving.Load() {
			retry.Sleep(ctx, q.cfg.Heartbeat) // for the answer to the administrator
			q.leave()
			return
		}
		members := q.raft.Members()
		q.transport.setMembers(members)
		q.peers.removeExcept(members)
		me := q.peer()
		for _, p := range q.peerConns.exchangeAll(ctx, q.otherMasters(), me) {
			if q.heed(p) || fences(me, p.GetClusterId(), p.GetRecovery().GetEpoch()) {
				continue
			}
			if p.GetRemoved() && !q.removed.Swap(true) {
				q.log.Error("this master was removed from its cluster and serves no requests. To add it again, stop it, run goosefs fsadmin journal rejoin here, and start it")
			}
			switch {
			case p.GetClusterId() != me.GetClusterId():
				q.peers.noteForeign(p, time.Now())
			case !q.raft.Removed(p.GetMemberId()):
				q.peers.note(p, time.Now())
			}
		}
		logged = q.logConflicts(logged)
		q.compareStates(ctx, q.peer())
	}
}

// MeetMembers returns what the other members say of themselves now. Those that do not answer are left out.
func (q *Quorum) MeetMembers(ctx context.Context) []*clusterpb.Peer {
	return slices.DeleteFunc(q.peerConns.exchangeAll(ctx, q.otherMembers(), q.peer()), func(p *clusterpb.Peer) bool {
		return p.GetClusterId() != q.identity.ClusterID
	})
}

// otherMembers are the journal addresses of the other members.
func (q *Quorum) otherMembers() (addrs []string) {
	for _, p := range q.raft.Members() {
		if p.ID != q.identity.ID {
			addrs = append(addrs, p.Address)
		}
	}
	return addrs
}

// compareStates looks whether the members' states are the same, and ends this master if its own is the odd one out.
func (q *Quorum) compareStates(ctx context.Context, me *clusterpb.Peer) {
	var voters []uint64
	for _, p := range me.GetMembers() {
		if !p.GetLearner() {
			voters = append(voters, p.GetId())
		}
	}
	comparable := slices.DeleteFunc(q.peers.recent(time.Now()), func(p *clusterpb.Peer) bool { return p.GetRelease() != me.GetRelease() })
	for _, d := range decideDiverged(append(comparable, me), voters, me.GetLeader()) {
		how := fmt.Sprintf("after %d commands its state differed from the other masters", d.commands)
		if d.member == me.GetMemberId() {
			q.peerConns.exchangeAll(ctx, q.otherMembers(), me) // so that they can say what became of it
			q.cfg.Diverged(how)
			return
		}
		if q.peers.noteDiverged(d.member, how) {
			q.log.Error("a master's state differs from the others", "master", q.JournalAddress(d.member), "how", how)
		}
	}
}

// divergence is a member whose state is not that of the others, and where that shows.
type divergence struct {
	member, commands uint64
}

// decideDiverged finds the members whose state is another one than most voters', or, where no majority has the same,
// than the leader's: that is what clients have seen.
func decideDiverged(peers []*clusterpb.Peer, voters []uint64, leader uint64) (odd []divergence) {
	states := make(map[uint64]map[uint64]string) // by number of commands and member
	for _, p := range peers {
		for _, h := range p.GetStates() {
			if states[h.GetCommands()] == nil {
				states[h.GetCommands()] = make(map[uint64]string)
			}
			states[h.GetCommands()][p.GetMemberId()] = string(h.GetSum())
		}
	}
	found := make(map[uint64]bool)
	for commands, byMember := range states {
		right, known := byMember[leader]
		votes := make(map[string]int)
		for _, id := range voters {
			if sum, ok := byMember[id]; ok {
				if votes[sum]++; votes[sum] >= len(voters)/2+1 {
					right, known = sum, true
				}
			}
		}
		for id, sum := range byMember {
			if known && sum != right && !found[id] {
				found[id] = true
				odd = append(odd, divergence{id, commands})
			}
		}
	}
	return odd
}

// journalService is what other masters call. It answers who this master is from the first moment on, and takes raft's
// messages once there is a log.
type journalService struct {
	clusterpb.UnimplementedRaftServer
	quorum *Quorum
	raft   atomic.Pointer[raftService] // nil: not yet
}

// Meet answers who this master is and how it is. A leader takes one in that has no cluster yet and may come.
func (s *journalService) Meet(ctx context.Context, other *clusterpb.Peer) (*clusterpb.Peer, error) {
	q := s.quorum
	open := q.open.Load()
	me := q.peer()
	if !open {
		return me, nil
	}
	switch {
	case q.heed(other):
	case other.GetClusterId() == 0:
		q.peers.noteForeign(other, time.Now())
		if err := q.handleJoinRequest(other); err != nil {
			me.Refused = err.Error()
		}
	case other.GetClusterId() != me.GetClusterId():
		me.Refused = fmt.Sprintf("%s is a member of cluster %s, and %s of cluster %s", q.cfg.Self.Journal, ClusterName(me.GetClusterId()), other.GetJournalAddress(), ClusterName(other.GetClusterId()))
		q.peers.noteForeign(other, time.Now())
	case other.GetRecovery().GetEpoch() < me.GetRecovery().GetEpoch():
		me.Removed = true
	default:
		me.Removed = q.raft.Removed(other.GetMemberId())
		q.peers.note(other, time.Now())
		if err := cmp.Or(q.cfg.Admit(other), q.incarnations.check(other.GetMemberId(), other.GetLife(), time.Now())); err != nil {
			me.Refused = err.Error()
		}
	}
	return me, nil
}

// Messages takes raft's messages. Those of a leader that has just taken this master in wait until the log is open.
func (s *journalService) Messages(stream grpc.ClientStreamingServer[clusterpb.RaftBatch, clusterpb.RaftAck]) error {
	for s.raft.Load() == nil {
		if !retry.Sleep(stream.Context(), 20*time.Millisecond) {
			return syscall.EAGAIN
		}
	}
	return s.raft.Load().Messages(stream)
}

// Snapshot takes an image.
func (s *journalService) Snapshot(stream grpc.ClientStreamingServer[clusterpb.SnapshotChunk, clusterpb.RaftAck]) error {
	if r := s.raft.Load(); r != nil {
		return r.Snapshot(stream)
	}
	return syscall.EAGAIN
}

// peer is this master as others see it.
func (q *Quorum) peer() *clusterpb.Peer {
	p := &clusterpb.Peer{
		MemberId: q.memberID, JournalAddress: q.cfg.Self.Journal, Address: q.cfg.Self.Address, Life: q.incarnation,
		Release: q.cfg.Release, Recovery: &clusterpb.Recovery{}, Standing: clusterpb.Peer_Standing(q.standing.Load()),
	}
	for _, member := range q.cfg.Configured {
		p.Listed = append(p.Listed, member.Journal)
	}
	if !q.open.Load() {
		q.cfg.Describe(p, false)
		if id := q.folder.Load(); id != nil { // or masters with empty folders would take it for one of them
			p.ClusterId, p.MemberId, p.Recovery = id.ClusterID, id.ID, recoveryMessage(id.Recovery)
		}
		return p
	}
	status := q.raft.Status()
	p.ClusterId, p.MemberId, p.Leader = q.identity.ClusterID, q.identity.ID, status.Leader
	p.Recovery, p.Last = recoveryMessage(q.identity.Recovery), positionMessage(status.Last)
	p.Full, p.Slow = status.Full, q.raft.Slow() > 0
	for _, member := range status.Members {
		p.Members = append(p.Members, &clusterpb.Member{Id: member.ID, JournalAddress: member.Address, Address: member.Clients, Learner: member.Learner})
	}
	q.cfg.Describe(p, true)
	return p
}

// peerConns keeps connections to the journal addresses of other masters, beside those that raft's messages use.
type peerConns struct {
	network wire.Network
	mu      struct {
		sync.Mutex
		conns  map[string]*grpc.ClientConn
		closed bool
	}
}

func newPeerConns(network wire.Network) *peerConns {
	m := &peerConns{network: network}
	m.mu.conns = make(map[string]*grpc.ClientConn)
	return m
}

// exchangeTimeout is how long another master may take to say who it is.
const exchangeTimeout = 2 * time.Second

// exchange tells the master at addr who this one is, and returns who that is.
func (m *peerConns) exchange(ctx context.Context, addr string, me *clusterpb.Peer, opts ...grpc.CallOption) (*clusterpb.Peer, error) {
	conn, err := m.conn(addr)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	return clusterpb.NewRaftClient(conn).Meet(ctx, me, opts...)
}

func (m *peerConns) conn(addr string) (*grpc.ClientConn, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.closed {
		return nil, raftlog.ErrClosed
	}
	if c := m.mu.conns[addr]; c != nil {
		return c, nil
	}
	c, err := wire.Dial(wire.ToMasters(m.network), addr)
	if err == nil {
		m.mu.conns[addr] = c
	}
	return c, err
}

func (m *peerConns) close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.closed = true
	for _, c := range m.mu.conns {
		c.Close()
	}
}

// exchangeAll meets the masters at the given addresses at the same time. Those that do not answer are left out.
func (m *peerConns) exchangeAll(ctx context.Context, addrs []string, me *clusterpb.Peer, opts ...grpc.CallOption) []*clusterpb.Peer {
	replies := make([]*clusterpb.Peer, len(addrs))
	var asking sync.WaitGroup
	for i, addr := range addrs {
		asking.Go(func() {
			if p, err := m.exchange(ctx, addr, me, opts...); err == nil {
				replies[i] = p
			}
		})
	}
	asking.Wait()
	var answered []*clusterpb.Peer
	for _, p := range replies {
		if p != nil {
			answered = append(answered, p)
		}
	}
	return answered
}
