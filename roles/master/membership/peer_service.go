package membership

import (
	"cmp"
	"context"
	"fmt"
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
		if !retry.For(stream.Context(), 20*time.Millisecond) {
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
