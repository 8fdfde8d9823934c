// Package client is the client of a goosefs cluster. It finds the leading master, reads and changes the namespace,
// chooses a worker for each block, and reads and writes files. The mount (package fuse), the commands (package shell)
// and the workers use it.
//
// # Parts
//
// An [FS] is one client. It has the calls on files itself, and embeds a part for each other group of calls: [Admin], [WriteBack],
// [Objects] and [WorkerCalls]. Below them lie the connection to the masters (connection.go), which they all use, and the pool of
// connections to workers (workers.go). The pool uses the connection, and the connection uses no other part.
//
// # Calls to masters
//
// An [FS] knows the addresses of all masters and remembers the last leader (masters.go). A call goes to the leader,
// follows the hint of a master that is not the leader, and is repeated while there is no leader, for up to
// [Config.RetryFor]. When no process listens at any address, it gives up after [Config.RefusedFor]. When a
// leader stops responding, the call waits until another master names a new leader: a silent leader may only be busy. Each
// change has an operation id, so a repeated call has effect once.
//
// # Reading
//
// A [File] is one version of a file. Package reader decides what is read ahead and where a read is served from. It reaches the workers
// by hints.go, by short_circuit.go for the disks of this host, and by fetch.go for streams. When a worker fails, the next
// one continues at the same byte, and the failed worker is asked last until it has recovered (suspects.go). A late read is
// sent to a second worker, and one that reaches none to the leader (fetch.go). When the source no longer
// has this version, reads fail with ESTALE, and the masters check the source again.
//
// # Writing
//
// A [Writer] sends each block to a worker that the block's id selects, and, depending on the [WriteType], the file to its
// under file system (write.go, write_stream.go).
//
// Paths are absolute, with slashes. Errors carry operation, path and errno; their texts are those of GooseFS.
//
// Which worker gets a written block? The first that answers and has room, in an order given by a hash of the block's id. A mount first
// offers its draft file to a worker on its host (write_stream.go).
package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/client/reader"
	"goosefs/internal/host/pagecache"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"
	"goosefs/internal/wire/lane"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
)

// FS is a client of one cluster. It is safe for concurrent use.
//
// Its own methods read and change files and directories. The other calls belong to the parts that it embeds, none of which knows the FS.
type FS struct {
	connection
	Admin
	WriteBack
	Objects
	WorkerCalls

	parent     *FS // see [FS.For] and [FS.Bind]; nil: none
	workers    *workers
	stats      *statBatcher
	sockets    *sockets
	packs      *packs
	dropper    *pagecache.Dropper
	chunkEdges sync.Pool // for reads from lent files that begin or end within a chunk
	reserved   reserved
	readers    *reader.Group

	mount atomic.Pointer[clusterpb.MountSession] // see [FS.Introduce]; nil: it was not called

	listings                atomic.Int64 // under way
	watches                 atomic.Int64 // the same
	localReads, passthrough atomic.Int64 // bytes that are not reported yet
}

// New makes a client. It connects when it is first used.
func New(cfg Config) (*FS, error) {
	if len(cfg.Masters) == 0 {
		return nil, fmt.Errorf("no master address is configured: set goosefs.master.rpc.addresses, such as m1:9200,m2:9200,m3:9200")
	}
	f := newFS(cfg.WithDefaults())
	f.sockets, f.packs, f.dropper = &sockets{}, &packs{}, &pagecache.Dropper{}
	f.readers = &reader.Group{Buffer: f.cfg.ReadAhead, Memory: cfg.ReadAheadTotal, NoWhole: cfg.NoFill, Pool: f.workers.buffers}
	return f, nil
}

func newFS(cfg Config) *FS {
	f := new(FS)
	f.open(cfg)
	f.attach(newWorkers(&f.connection))
	return f
}

// attach gives the parts the client's connection, and a pool of workers.
func (f *FS) attach(pool *workers) {
	c := &f.connection
	f.Admin, f.WriteBack, f.Objects, f.WorkerCalls = Admin{c}, WriteBack{c}, Objects{c, &f.reserved}, WorkerCalls{c, pool}
	f.workers, f.stats = pool, &statBatcher{fs: f}
}

// For makes a client whose calls are made for a user, see [auth.Login.For]. It shares the memory for reading ahead, and what workers on this
// host lend, so it must read only files that its own Stat has described. It is closed before this one.
func (f *FS) For(user string) *FS {
	cfg := f.cfg
	cfg.Login.For = user
	other := newFS(cfg)
	other.sockets, other.packs, other.dropper, other.readers, other.parent = f.sockets, f.packs, f.dropper, f.readers, f
	return other
}

// Bind returns a client whose calls reach only the history of b, and fail with ESTALE once that has ended. It is a client of its own to
// the masters, with its own reserved ids. It shares the connections of f, and ends with f.
func (f *FS) Bind(b *history.Binding) *FS {
	bound := &FS{connection: f.bound(b), parent: f, sockets: f.sockets, packs: f.packs, dropper: f.dropper, readers: f.readers}
	bound.attach(f.workers)
	return bound
}

// unbound returns the client that owns the connections.
func (f *FS) unbound() *FS {
	if f.binding != nil {
		return f.parent
	}
	return f
}

// Close drops all connections. Open files, and calls under way, fail from then on with EBADF. A bound client has none of its own.
func (f *FS) Close() error {
	if f.binding != nil {
		return nil
	}
	f.workers.reportUses(f.ctx, directFor)
	f.stop()
	f.workers.close()
	if f.parent == nil {
		f.sockets.close()
	}
	f.connection.close()
	return nil
}

// newOperation makes the options of a change: its operation id stays the same through all retries.
func newOperation() *pb.FileSystemMasterCommonPOptions {
	id := randomID()
	return &pb.FileSystemMasterCommonPOptions{OperationId: &pb.FsOpPId{
		MostSignificantBits:  proto.Int64(int64(binary.BigEndian.Uint64(id[:8]))),
		LeastSignificantBits: proto.Int64(int64(binary.BigEndian.Uint64(id[8:]))),
	}}
}

func randomID() []byte {
	id := make([]byte, 16)
	rand.Read(id)
	return id
}

// Config is what a client must know. Zero values of all but Masters and Network are sensible.
type Config struct {
	Masters []string     // host:port of every master
	Network wire.Network // how to reach them
	Source  string       // where Masters were found, for the error that none of them is reached; may be empty
	Host    string       // this host's name: workers on it that hold what is read are asked first
	Node    string       // the same in the words of the workers on it, who need not be reached by it; may be empty
	Umask   uint32       // permission bits that new files and directories do not get; 022 by default
	Log     *slog.Logger
	Login   auth.Login // what masters and workers are told of who calls; nothing by default
	Worker  bool       // this is a worker's own client: servers do not count its calls against the limits of its user's programs

	// ClusterID is the cluster that Masters must belong to. A call that reaches another one has no effect, and fails with ENOKEY, as when
	// a server fails to authenticate. Any cluster will do by default.
	ClusterID string

	// Cluster returns the id of the cluster that a worker belongs to. Servers of another cluster refuse its calls. nil by default.
	Cluster func() string

	// Roster has the masters that a worker or a mount remembers. It is made from Masters by default.
	Roster *history.Roster

	Visitor *auth.Identity // in whose place a master's console calls, see [auth.ForVisitor]; nil by default

	ConnectTimeout time.Duration // the longest attempt to reach a process; the network's own by default
	RetryFor       time.Duration // how long a call waits for a leader; 2 minutes by default
	RefusedFor     time.Duration // how long while nobody listens at any master's address; RetryFor by default
	RetryPause     time.Duration // before the masters are asked again, doubled each time; 50 ms by default
	RetryPauseMax  time.Duration // the longest such pause; 250 ms by default
	SuspectAfter   time.Duration // a master that is silent for so long is given up if another leads; 2 s by default

	ReadRetryFor   time.Duration // how long a read waits for any worker; 20 s by default
	StreamTimeout  time.Duration // how long a worker may be silent before another is asked; 30 s by default
	HedgeAfter     time.Duration // how long before a read is sent to another one as well; 2 s by default, negative for never
	SlowFactor     int           // a worker that is so many times slower than others is asked last; 0: workers are not compared
	WorkersFor     time.Duration // how old the list of workers may be; 30 s by default
	ReadAhead      int64         // bytes buffered ahead of a sequential reader; workers cache 48 times as many; 16 MiB by default, negative for none
	ReadAheadTotal int64         // the same of all open files together; no limit by default
	Reads          ReadPolicy    // whether what is read is kept by workers, whatever a file's namespace says; 0 leaves it to that
	NoCache        bool          // what is read is not kept by workers where no namespace has a policy
	NoShortCircuit bool          // all is read by streams, nothing from the disks of workers on this host
	NoFill         bool          // the rest of a file is never prefetched
	NoNear         bool          // workers on this host keep no copies of what others own

	// Writes is the write type that the user chose for publications and for changes of names and attributes. It comes before
	// those of directories and namespaces; 0 leaves it to them.
	Writes WriteType

	ResendBytes int64 // up to this length a [Writer] keeps a file in memory, to write it again if a worker dies; 4 MiB by default

	DurableCopies int // workers, on hosts of their own, that hold each block of an [AsyncThrough] file before it is complete; 1 by default
	// DurableCopiesMin is how many of them have to do while no more workers can be reached; all by default.
	DurableCopiesMin int
}

// Defaults of [Config].
const (
	defaultRetryFor      = 2 * time.Minute
	defaultRetryPause    = 50 * time.Millisecond
	defaultRetryPauseMax = 250 * time.Millisecond
	defaultSuspectAfter  = 2 * time.Second
	defaultReadRetryFor  = 20 * time.Second
	defaultStreamTimeout = 30 * time.Second
	defaultHedgeAfter    = 2 * time.Second
	defaultWorkersFor    = 30 * time.Second
	defaultReadAhead     = 16 << 20
	defaultUmask         = 0o022
)

// dial connects to a master or a worker.
func (c Config) dial(addr string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	return c.Login.Dial(c.Network, addr, append(options, c.dialOptions()...)...)
}

// dialWorker is dial for a connection with lanes beside it.
func (c Config) dialWorker(addr string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	var header metadata.MD
	if c.Worker {
		header = auth.WorkerHeader()
	}
	lanes := lane.NewPool(func(ctx context.Context) (net.Conn, error) { return c.Network.Dial(ctx, addr) }, header)
	return c.Login.Dial(c.Network, addr, append(append(options, c.dialOptions()...), lanes.DialOption())...)
}

func (c Config) dialOptions() (options []grpc.DialOption) {
	if c.Worker {
		options = append(options, auth.AsWorker())
	}
	if c.Cluster != nil {
		options = append(options, history.PinAll(c.Cluster)...)
	}
	if c.Visitor != nil {
		options = append(options, auth.ForVisitor(*c.Visitor)...)
	}
	return options
}

// WithDefaults fills in what is zero.
func (c Config) WithDefaults() Config {
	c.RetryFor = cmp.Or(c.RetryFor, defaultRetryFor)
	c.RefusedFor = cmp.Or(c.RefusedFor, c.RetryFor)
	c.RetryPause = cmp.Or(c.RetryPause, defaultRetryPause)
	c.RetryPauseMax = max(c.RetryPause, cmp.Or(c.RetryPauseMax, defaultRetryPauseMax))
	c.SuspectAfter = cmp.Or(c.SuspectAfter, defaultSuspectAfter)
	c.ReadRetryFor = cmp.Or(c.ReadRetryFor, defaultReadRetryFor)
	c.StreamTimeout = cmp.Or(c.StreamTimeout, defaultStreamTimeout)
	c.HedgeAfter = cmp.Or(c.HedgeAfter, defaultHedgeAfter)
	c.WorkersFor = cmp.Or(c.WorkersFor, defaultWorkersFor)
	c.ReadAhead = cmp.Or(c.ReadAhead, defaultReadAhead)
	c.DurableCopies = max(c.DurableCopies, 1)
	if c.DurableCopiesMin < 1 || c.DurableCopiesMin > c.DurableCopies {
		c.DurableCopiesMin = c.DurableCopies
	}
	c.Umask = cmp.Or(c.Umask, defaultUmask)
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.ConnectTimeout > 0 {
		c.Network = timeoutNetwork{c.Network, c.ConnectTimeout}
	}
	return c
}

// timeoutNetwork is a network whose attempts to connect end in time.
type timeoutNetwork struct {
	wire.Network
	limit time.Duration
}

// Dial implements [wire.Network].
func (h timeoutNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, h.limit)
	defer cancel()
	return h.Network.Dial(ctx, addr)
}

// Umask is the permission bits that new files do not get.
func (f *FS) Umask() uint32 { return f.cfg.Umask }

func operationID() []byte { return []byte(rand.Text()[:16]) }
