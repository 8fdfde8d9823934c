package master

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/conf"
	"goosefs/internal/history"
	"goosefs/internal/limits"
	"goosefs/internal/visitors"
	"goosefs/metastore"
	"goosefs/raftlog"
	"goosefs/roles/inspect"
	"goosefs/roles/master/access"
	"goosefs/roles/master/internal/audit"
	"goosefs/roles/master/internal/health"
	"goosefs/roles/master/internal/jobs"
	"goosefs/roles/master/internal/membership"
	"goosefs/roles/master/internal/metasync"
	"goosefs/roles/master/internal/readthrough"
	"goosefs/roles/master/internal/sealing"
	"goosefs/roles/master/internal/writeback"
	"goosefs/roles/master/workers"
	"goosefs/roles/metrics"
	"goosefs/wire"
	"goosefs/wire/auth"
	"goosefs/wire/clusterpb"
	"goosefs/wire/pb"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
)

// Master is one master process.
type Master struct {
	options Options
	conf    atomic.Pointer[conf.Conf] // as it is now, see [Master.Reload]; nil in tests
	self    Member
	log     *slog.Logger
	started time.Time
	now     func() time.Time

	// Who this master is, and what it has once it belongs to a cluster (bootstrap.go). Valid once the quorum has joined.
	quorum         *membership.Quorum
	identity       raftlog.Identity
	createdCluster bool // by this process
	store          *metastore.Store
	raft           *raftlog.Log

	introduced chan struct{} // closed when the other masters had their chance to fence this one
	fenced     atomic.Bool   // see fence.go
	recovering sync.Mutex    // held while a recovery is decided

	history history.Name // of the open journal

	leadership    leadership
	retryCache    *retryCache
	keys          *sealing.Keyring
	purges        purgeState
	sources       *sources
	metadata      *metasync.Syncer
	registry      *workers.Registry
	jobs          *jobs.Service
	invalidations *invalidations
	calls         metrics.Calls
	audit         *audit.Log // nil: there is none
	limiter       *limits.Limiter
	infosGot      atomic.Int64 // what files are, as clients were told
	clientMetrics *clientMetrics
	settings      *pathSettings
	expiries      *semaphore.Weighted // one for each file that is removed because its time is over, of ttlRemovals
	mounting      sync.RWMutex        // of a read-only master: a change holds it for reading from its check on, a new mount for writing
	quotas        quotas
	reservations  reservations
	checker       *access.Checker
	visitors      *visitors.Desk
	health        *health.Service
	readThrough   *readthrough.Service

	mu struct {
		sync.Mutex
		servers []*grpc.Server
		err     error // why the master cannot go on
	}
	failed          chan struct{}      // closed when it is so
	cancelBootstrap context.CancelFunc // ends the search for a cluster
	bootstrapping   sync.WaitGroup     // the goroutine that searches
	ctx             context.Context    // ends when the master stops
	cancel          context.CancelFunc
	wg              sync.WaitGroup // all goroutines; handlers, which the servers wait for, may start more
}

// Start brings a master up: it opens what it knows, joins the quorum, and serves. Close stops it.
func Start(o Options) (*Master, error) {
	o = o.WithDefaults()
	self, err := o.self()
	if err != nil {
		return nil, err
	}
	m := &Master{
		options: o, self: self, log: o.Log, started: time.Now(), now: time.Now, failed: make(chan struct{}), introduced: make(chan struct{}),
		retryCache: &retryCache{}, sources: newSources(o), invalidations: newInvalidations(), clientMetrics: newClientMetrics(),
		registry: workers.New(o.WorkerTimeout, o.VirtualNodes, time.Now()),
	}
	m.keys, m.audit = m.sources.keys, openAudit(o)
	m.conf.Store(o.Conf)
	m.limiter = limits.New(o.Limits, o.Log)
	m.visitors = visitors.NewDesk(m.gateOptions(), visitors.Rules{Permissions: o.Permissions, Login: o.ConsoleLogin}, o.Network)
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.health, m.readThrough = m.newHealth(), m.newReadThrough()
	m.quorum = m.newQuorum()
	m.settings = &pathSettings{Master: m}
	m.expiries = semaphore.NewWeighted(ttlRemovals)
	if err := m.start(); err != nil {
		m.Close()
		return nil, err
	}
	return m, nil
}

// start begins at once if it is known to which cluster this master belongs, and else looks for it in the background.
func (m *Master) start() error {
	ctx, cancel := context.WithCancel(m.ctx)
	m.cancelBootstrap = cancel
	if err := os.MkdirAll(m.options.JournalDir, 0o700); err != nil {
		return err
	}
	born, err := m.loadIdentity()
	if err != nil {
		return err
	}
	if err := m.serveJournal(); err != nil {
		return err
	}
	switch {
	case m.fenced.Load():
	case born:
		if err := m.finishRecovery(); err != nil {
			return err
		}
		return m.openAndServe(membership.Resume)
	case len(m.options.Masters) == 1:
		return m.bootstrap(ctx)
	}
	m.bootstrapping.Go(func() {
		var err error
		if m.fenced.Load() {
			err = m.leaveOldEpoch(ctx)
		}
		if err == nil && ctx.Err() == nil {
			err = m.bootstrap(ctx)
		}
		if err != nil {
			m.fail(err)
		}
	})
	return nil
}

// serveJournal listens on the address for other masters.
func (m *Master) serveJournal() error {
	server := wire.NewServer(m.log, slices.Concat(m.calls.ServerOptions(), onlyMasters(m.gateOptions()))...)
	m.quorum.Register(server)
	clusterpb.RegisterStandbyServer(server, &standbyService{leads: m.leads, isFresh: m.isFresh})
	return m.serve(server, m.self.Journal, cmp.Or(m.options.JournalBind, m.options.Bind), "goosefs.master.embedded.journal.port")
}

// serveClients listens on the address for clients and workers.
func (m *Master) serveClients() error {
	gate := auth.NewGate(m.gateOptions())
	guard := history.Guard{Own: func() history.Name { return m.history }, Defer: func() error {
		_, err := m.leads()
		return err
	}}
	server := wire.NewServer(m.log, slices.Concat(
		m.calls.ServerOptions(), m.audited(gate.ServerOptions()), guard.ServerOptions(), m.limiter.ServerOptions(), m.checker.ServerOptions(), m.explainingMoves(),
	)...)
	gate.Register(server)
	services := m.limiter.Registrar(server, gate)
	pb.RegisterFileSystemMasterClientServiceServer(services, &fileService{Master: m})
	pb.RegisterWorkerManagerMasterClientServiceServer(services, &workerManagerService{Master: m})
	pb.RegisterMetricsMasterClientServiceServer(services, &metricsService{Master: m})
	pb.RegisterServiceVersionClientServiceServer(services, &versionService{Master: m})
	clusterpb.RegisterClusterServer(services, &clusterService{Master: m})
	clusterpb.RegisterWorkersServer(services, &workersService{Master: m})
	clusterpb.RegisterFileSourcesServer(services, &sourcesService{workers: &workersService{Master: m}})
	clusterpb.RegisterAccessServer(services, &accessService{m: m})
	clusterpb.RegisterAdminServer(services, &adminService{Master: m})
	clusterpb.RegisterPathsServer(services, &pathsService{Master: m})
	inspect.Register(server, m.conf.Load, hostOf(m.self.Address), m.log, nil)
	clusterpb.RegisterJobsServer(services, m.jobs)
	clusterpb.RegisterWritesServer(services, &writesService{fileService: &fileService{Master: m}})
	clusterpb.RegisterWritebackServer(services, &writebackService{master: m, header: logLeader{m}.Header})
	clusterpb.RegisterFilesServer(services, &filesService{m: m})
	objects := m.newObjects()
	clusterpb.RegisterObjectsServer(services, objects)
	clusterpb.RegisterDescriptionsServer(services, objects)
	clusterpb.RegisterSnapshotsServer(services, m.newSnapshots())
	clusterpb.RegisterFeedServer(services, m.newFeed())
	clusterpb.RegisterHealthServer(services, m.health)
	pb.RegisterBlockWorkerServer(services, m.readThrough)
	clusterpb.RegisterLocksServer(services, &locksService{Master: m})
	clusterpb.RegisterConsoleServer(services, m.newConsoleService())
	certificates := m.serveCertificates(server)
	clusterpb.RegisterAccessKeysServer(services, &accessKeysService{m: m, revoked: certificates.noteRevokedKey})
	return m.serve(server, m.self.Address, m.options.Bind, "goosefs.master.rpc.port")
}

func (m *Master) serve(server *grpc.Server, addr, bind, property string) error {
	listener, err := m.listen(addr, bind, property)
	if err != nil {
		return err
	}
	m.mu.Lock()
	m.mu.servers = append(m.mu.servers, server)
	m.mu.Unlock()
	m.wg.Go(func() {
		if err := server.Serve(listener); err != nil && m.ctx.Err() == nil {
			m.log.Error("server ended", "address", addr, "err", err)
		}
	})
	return nil
}

// listen announces on addr, or on its port of the address to bind to, if one is configured. property is where the port
// comes from.
func (m *Master) listen(addr, bind, property string) (net.Listener, error) {
	if bind != "" {
		_, port, err := net.SplitHostPort(addr)
		if err != nil {
			return nil, err
		}
		addr = net.JoinHostPort(bind, port)
	}
	l, err := m.options.Network.Listen(addr)
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("%s is in use: is another goosefs master running here? Stop it or choose another %s: %w", addr, property, syscall.EADDRINUSE)
	}
	return l, err
}

// watchDisks ends the master when the log or the store cannot go on.
func (m *Master) watchDisks() {
	select {
	case <-m.raft.Failed():
		m.fail(m.raft.Err())
	case <-m.store.Failed():
		m.fail(m.store.Err())
	case <-m.ctx.Done():
	}
}

// fail says that the master cannot go on. Only the first reason counts.
func (m *Master) fail(why error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.err == nil {
		m.mu.err = why
		close(m.failed)
	}
}

// Failed is closed when the master cannot go on: its disk failed, or its log, or it has to start again ([ErrRestart]). Err says why.
func (m *Master) Failed() <-chan struct{} { return m.failed }

// Err is why the master cannot go on.
func (m *Master) Err() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.err
}

// Close stops the master. A leader hands over first. Then calls end, before what they use is closed.
func (m *Master) Close() error {
	if m.cancelBootstrap != nil {
		m.cancelBootstrap()
	}
	m.bootstrapping.Wait()
	if t := m.currentTerm(); t != nil && m.options.NewMountsOnly { // or the next process waits for a mount that has just ended
		ctx, cancel := context.WithTimeout(t.ctx, time.Second)
		t.keeper.Table.Record(ctx)
		cancel()
	}
	var err error
	if m.raft != nil {
		err = m.raft.Close()
	}
	m.cancel()
	m.mu.Lock()
	servers := m.mu.servers
	m.mu.Unlock()
	for _, s := range servers {
		s.Stop()
	}
	m.quorum.Stop()
	m.wg.Wait()
	m.quorum.Close()
	if m.audit != nil {
		m.audit.Close()
	}
	if m.store != nil {
		err = errors.Join(err, m.store.Close())
	}
	m.sources.close()
	return err
}

// command is a command of the metastore.
type command = writeback.Command

// propose makes a command happen on all masters, has workers drop what it removed, and tells mounts that the paths and
// the listings that they are in are not what they were.
func (m *Master) propose(ctx context.Context, c command, paths ...string) (*metastore.Result, error) {
	if err := m.checkDiskSpace(); err != nil && !m.logsOnFullDisk(c) {
		return nil, err
	}
	return m.proposeDone(ctx, c, paths...)
}

// proposeDone is propose for a command that tells of a change in an under file system, which has happened: a disk that is
// full by now has space in reserve for it.
func (m *Master) proposeDone(ctx context.Context, c command, paths ...string) (*metastore.Result, error) {
	c, err := m.sealed(ctx, c)
	if err != nil {
		return nil, err
	}
	if format := metastore.FormatOf(c); format > 1 {
		if err := m.wantFormat(ctx, format); err != nil {
			return nil, err
		}
	}
	t := m.currentTerm()
	settled, done := t.beginSettling(m.store, c)
	defer done()
	v, err := m.raft.ProposeReserved(ctx, c.Encode())
	if err != nil {
		m.awaitNameLeases(ctx, t, namesAddedBy(c, paths)) // it may still be applied
		return nil, m.notLeading(err)
	}
	if held, busy := v.(*metastore.HeldError); busy {
		if err := m.withLog(func(l *writeback.Log) error { return l.AwaitHeld(ctx, held) }); err != nil {
			return nil, err
		}
		return m.proposeDone(ctx, c, paths...)
	}
	if err, failed := v.(error); failed {
		return nil, err
	}
	result := v.(*metastore.Result)
	if result.Held != 0 {
		return result, nil // nothing has changed yet
	}
	change := changeOf(ctx, m.store, c, result, paths, settled)
	pending := m.notifyMounts(t, change)
	m.useChanged(settled)
	if awaited(c) {
		m.useChanged(change.Paths)
		t.awaitMounts(ctx, pending)
	}
	m.registry.FreeFiles(result.Removed) // only now: mounts have moved on to the new versions
	if result.Unreaped {
		if t, err := m.leads(); err == nil {
			t.wakeReaper()
		}
	}
	m.awaitNameLeases(ctx, t, namesAddedBy(c, paths))
	return result, nil
}

// notLeading words an error of the log for clients: what another master can do better is UNAVAILABLE, with a hint.
func (m *Master) notLeading(err error) error {
	for _, elsewhere := range []error{raftlog.ErrNotLeader, raftlog.ErrUnknown, raftlog.ErrClosed, raftlog.ErrBusy} {
		if errors.Is(err, elsewhere) {
			return wire.NotLeader(m.leaderAddress())
		}
	}
	return err
}

// leaderAddress is where clients find the leader, as far as this master knows.
func (m *Master) leaderAddress() string { return m.quorum.LeaderAddress() }

// head is the header of a command that makes nothing which somebody would own, with the caller's operation id, if any.
// [Master.headOf] is for the others.
func (m *Master) head(o *pb.FileSystemMasterCommonPOptions) metastore.Header {
	h := metastore.Header{Time: m.now().UnixMilli(), User: m.options.User, Group: m.options.User}
	if id := o.GetOperationId(); id != nil {
		putInt64(h.OpID[:8], id.GetMostSignificantBits())
		putInt64(h.OpID[8:], id.GetLeastSignificantBits())
	}
	return h
}

// headOf is the header of a command for the caller with the context ctx, who owns what it makes, with his own group.
func (m *Master) headOf(ctx context.Context, o *pb.FileSystemMasterCommonPOptions) metastore.Header {
	h := m.head(o)
	if id, ok := auth.Of(ctx); ok {
		h.User, h.Group = id.User, id.User
		if groups := m.options.Auth.Groups.Of(id.User); len(groups) > 0 {
			h.Group = groups[0]
		}
	}
	return h
}
