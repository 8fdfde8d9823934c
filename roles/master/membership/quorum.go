// Package membership is a master's part in the set of masters: who belongs to it, how a new one comes, and how they reach each other.
//
//	search.go     how a master with an empty folder finds its cluster, or founds one
//	conflict.go   masters that list each other, but have journals of different clusters; two processes that run as one member
//	members.go    what a leader does about members: add, promote, readdress, and hand over if its disk is full or slow
//	peers.go      masters meet every second, and compare their states
//	transport.go  raft's messages and snapshots
//	recover.go    whether a survivor may go on alone, and what follows from that
//
// It knows nothing of the namespace, and changes no folder.
//
// How does a new master find its cluster? It asks the configured masters and joins their cluster. If a majority has none, the first by
// address founds one (search.go).
package membership

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/raftlog"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	grpcpeer "google.golang.org/grpc/peer"
)

// Member is a master: where clients and where other masters reach it.
type Member struct {
	Address string // host:port for clients and workers
	Journal string // host:port for raft
}

// Config is what a [Quorum] needs of its master.
type Config struct {
	Self                Member
	Configured          []Member // the first masters of a cluster, Self among them
	Release             string
	Election, Heartbeat time.Duration
	Network             wire.Network
	Log                 *slog.Logger

	// Describe adds what only the master knows to what others are told of it. open reports whether it has joined a cluster.
	Describe func(p *clusterpb.Peer, open bool)
	// Admit refuses a master whose release is too old.
	Admit func(*clusterpb.Peer) error
	// Lead runs work in the background for as long as this master leads. It reports whether it does.
	Lead func(work func(context.Context)) bool
	// Fence stops the master, because a witness knows of a recovery without it.
	Fence func(witness string)
	// Diverged stops the master, because its state differs from the others'.
	Diverged func(how string)
	// Unused reports whether the namespace holds nothing of a user's.
	Unused func() bool
	// Leave restarts the master with its journal set aside.
	Leave func()
}

// Quorum is one master's view of the set of masters.
//
// It answers other masters from its first moment on. It belongs to a cluster after [Quorum.Transport] and [Quorum.Join], which one
// goroutine calls in this order: they set identity, transport and raft, and nobody reads those before open is set.
//
// adding is held across calls to other masters and to the log. All other locks are leaves.
type Quorum struct {
	cfg                   Config
	log                   *slog.Logger
	memberID, incarnation uint64                           // of an empty folder, and of the process
	folder                atomic.Pointer[raftlog.Identity] // whose journal the folder has, also before it is open; nil: it has none
	search                search                           // of the goroutine that looks for the cluster

	open      atomic.Bool
	identity  raftlog.Identity
	transport *transport
	raft      *raftlog.Log

	peerConns    *peerConns
	peers        *peers
	incarnations *incarnations
	service      journalService
	adding       sync.Mutex   // held while a master is taken in
	disksFull    atomic.Bool  // too many masters have full disks
	removed      atomic.Bool  // from its cluster, as another master said
	standing     atomic.Int32 // a [clusterpb.Peer_Standing]
	noCluster    atomic.Bool  // see [Quorum.FoundNoCluster]
	upgrade      atomic.Bool  // see [Quorum.FoundUpgrade]
	leaving      atomic.Bool  // [Quorum.Watch] is to leave the cluster
	leave        func()       // calls [Config.Leave] once
}

// New makes the quorum of a master that belongs to no cluster yet.
func New(cfg Config) *Quorum {
	q := &Quorum{
		cfg: cfg, log: cfg.Log, memberID: RandomID(), incarnation: RandomID(),
		peerConns: newPeerConns(cfg.Network), peers: newPeers(), incarnations: newIncarnations(cfg.Election),
	}
	q.service.quorum, q.leave = q, sync.OnceFunc(cfg.Leave)
	return q
}

// Register has a server answer other masters.
func (q *Quorum) Register(server *grpc.Server) { clusterpb.RegisterRaftServer(server, &q.service) }

// SetFolder says whose journal the master's folder has; nil if it is empty.
func (q *Quorum) SetFolder(id *raftlog.Identity) {
	q.folder.Store(id)
	if id != nil && len(q.cfg.Configured) > 1 {
		q.setStanding(clusterpb.Peer_STARTING)
	} else {
		q.setStanding(clusterpb.Peer_SETTLED)
	}
}

// Transport returns the transport for the log of a member. It sends nothing before [Quorum.Start].
func (q *Quorum) Transport(id raftlog.Identity) raftlog.Transport {
	q.identity = id
	q.transport = newTransport(sender{id.ClusterID, id.ID, q.cfg.Self.Journal, q.incarnation}, q.cfg.Network, q.log, func(peer uint64, gone bool) {
		q.raft.ReportUnreachable(peer)
		if gone {
			q.raft.ReportGone(peer)
		}
	})
	return q.transport
}

// Join passes the messages of other masters to the open log from now on.
func (q *Quorum) Join(log *raftlog.Log) {
	q.raft = log
	q.transport.setMembers(log.Members())
	q.open.Store(true)
	q.service.raft.Store(&raftService{
		cluster: q.identity.ClusterID, self: q.identity.ID, incarnations: q.incarnations, addSender: q.transport.addSender,
		step:    func(ctx context.Context, msg *raftpb.Message) error { return log.Step(ctx, msg) },
		install: log.InstallSnapshot,
	})
}

// HasFolder reports whether this master was started with a journal.
func (q *Quorum) HasFolder() bool { return q.folder.Load() != nil }

// Joined reports whether [Quorum.Join] was called.
func (q *Quorum) Joined() bool { return q.open.Load() }

// Start begins to send the log's messages.
func (q *Quorum) Start() { q.transport.start() }

// Stop ends that.
func (q *Quorum) Stop() {
	if q.transport != nil {
		q.transport.close()
	}
}

// Close ends the connections, when no method runs any more.
func (q *Quorum) Close() { q.peerConns.close() }

// Removed reports whether this master was removed from its cluster.
func (q *Quorum) Removed() bool { return q.removed.Load() || q.raft.Status().Removed }

// DisksFull reports whether so many masters have full disks that nothing can be agreed on.
func (q *Quorum) DisksFull() bool { return q.disksFull.Load() }

// Known returns what each master last said of itself, also those that are down now.
func (q *Quorum) Known() []*clusterpb.Peer { return q.peers.known() }

// Member is this master as a member of the log.
func (q *Quorum) Member() raftlog.Member {
	return raftlog.Member{ID: q.identity.ID, Address: q.cfg.Self.Journal, Clients: q.cfg.Self.Address}
}

// LeaderAddress is where clients find the leader, as far as this master knows.
func (q *Quorum) LeaderAddress() string {
	role, _ := q.raft.Watch()
	if role.Leader == q.identity.ID && (!role.Leading || !q.settled()) {
		return "" // not yet
	}
	for _, member := range q.raft.Members() {
		if role.Leader == member.ID {
			return q.ClientAddress(member)
		}
	}
	return ""
}

// LeaderConn returns a connection to the journal's port of the leader. It fails if no other master is known to lead.
func (q *Quorum) LeaderConn() (*grpc.ClientConn, error) {
	if q.Joined() {
		role, _ := q.raft.Watch()
		for _, member := range q.raft.Members() {
			if member.ID == role.Leader && member.ID != q.identity.ID {
				return q.peerConns.conn(member.Address)
			}
		}
	}
	return nil, wire.NotLeader("")
}

// otherConfigured are the journal addresses of the other masters of the configuration.
func (q *Quorum) otherConfigured() (addrs []string) {
	for _, member := range q.cfg.Configured {
		if member != q.cfg.Self {
			addrs = append(addrs, member.Journal)
		}
	}
	return addrs
}

// otherMasters are the journal addresses of the other members and of the other configured masters.
func (q *Quorum) otherMasters() []string {
	return slices.Compact(slices.Sorted(slices.Values(append(q.otherMembers(), q.otherConfigured()...))))
}

// RandomID is an id: raft wants them above 0; below 2^63 they print alike everywhere.
func RandomID() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return max(1, binary.BigEndian.Uint64(b[:])>>1)
}

// ClusterName is a cluster's id as people and workers see it.
func ClusterName(id uint64) string { return fmt.Sprintf("%016x", id) }

// ReachableBy returns a master's address as the caller can use it. A master that calls itself localhost or 0.0.0.0 may listen on every
// address; a caller on another host is given the one that it has called.
func ReachableBy(ctx context.Context, addr string) string {
	host, port, _ := net.SplitHostPort(addr)
	if ip := net.ParseIP(host); host != "localhost" && !ip.IsLoopback() && !ip.IsUnspecified() {
		return addr
	}
	if caller, ok := grpcpeer.FromContext(ctx); ok {
		if called, ok := caller.LocalAddr.(*net.TCPAddr); ok && called.IP.IsGlobalUnicast() {
			return net.JoinHostPort(called.IP.String(), port)
		}
	}
	return addr
}
