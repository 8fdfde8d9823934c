package master

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"
	"goosefs/internal/wire/pb"
	"goosefs/internal/wire/portcheck"
	"goosefs/roles/daemon"
	"goosefs/roles/daemon/metrics"
	"goosefs/roles/master/audit"
	"goosefs/roles/master/core"
	"goosefs/roles/master/health"
	"goosefs/roles/master/jobs"
	"goosefs/roles/master/membership"
	"goosefs/roles/master/objects"

	"google.golang.org/grpc"
)

// Master is one master process.
type Master struct {
	options Options
	conf    atomic.Pointer[conf.Conf] // as it is now, see [Master.Reload]; nil in tests
	self    Member
	log     *slog.Logger

	core           *core.Core
	createdCluster bool // by this process

	introduced chan struct{} // closed when the other masters had their chance to fence this one
	fenced     atomic.Bool   // see recover.go
	recovering sync.Mutex    // held while a recovery is decided

	releases      releaseGate
	purges        purgeState
	orphans       orphans
	expected      expectedMounts
	jobs          *jobs.Service
	calls         metrics.Calls
	audit         *audit.Log // nil: there is none
	limiter       *auth.Limiter
	clientMetrics *clientMetrics
	visitors      *auth.Desk
	admission     *admission
	issuing       *issuing
	health        *health.Service
	readThrough   *readThrough

	underreplicated atomic.Int64 // pending files, see copies.go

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
		options: o, self: self, log: o.Log, failed: make(chan struct{}), introduced: make(chan struct{}),
		clientMetrics: newClientMetrics(),
	}
	m.audit = openAudit(o)
	m.conf.Store(o.Conf)
	m.expected.awaited.Store(&o.ExpectedMounts)
	m.limiter = auth.NewLimiter(o.Limits, o.Log)
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.core = core.New(m.ctx, o.coreOptions(self), m.wg.Go)
	m.admission = newAdmission(m.core, o, self)
	m.visitors = m.newDesk()
	m.health = m.newHealth()
	m.readThrough = &readThrough{core: m.core, source: (&workersService{Master: m}).Source, pieces: make(chan struct{}, piecesAtOnce)}
	m.releases.network, m.releases.log = m.options.Network, m.log
	m.core.Quorum, m.issuing = m.newQuorum(), newIssuing(m)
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
	if err := os.MkdirAll(filepath.Dir(m.options.JournalDir), 0o755); err != nil { // other users read the authority's certificate there
		return err
	}
	if err := os.MkdirAll(m.options.JournalDir, 0o700); err != nil {
		return err
	}
	born, err := m.loadIdentity()
	if err == nil {
		err = m.serveJournal()
	}
	if err == nil && (!born || m.fenced.Load()) {
		err = m.admission.close()
	}
	if err != nil {
		return err
	}
	if meeting := m.admission.meeting; meeting != nil {
		if len(m.options.Masters) == 1 {
			meeting.Step(ctx) // so that its first caller finds the certificate
		}
		m.wg.Go(func() { meeting.Run(m.ctx) })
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
	server := wire.NewServer(m.log, slices.Concat(m.calls.ServerOptions(), m.admission.journalOptions())...)
	m.core.Quorum.Register(server)
	m.serveJournalCertificates(server)
	if meeting := m.admission.meeting; meeting != nil {
		clusterpb.RegisterMeetingServer(server, meeting)
	}
	clusterpb.RegisterStandbyServer(server, &standbyService{leads: m.core.Leads, isFresh: m.core.IsFresh})
	return m.serve(server, m.self.Journal, cmp.Or(m.options.JournalBind, m.options.Bind), "goosefs.master.embedded.journal.port")
}

// serveClients listens on the address for clients and workers.
func (m *Master) serveClients() error {
	gate := auth.NewGate(m.admission.gateOptions())
	guard := history.Guard{Own: func() history.Name { return m.core.History }, Defer: func() error {
		_, err := m.core.Leads()
		return err
	}}
	server := wire.NewServer(m.log, slices.Concat(
		m.calls.ServerOptions(), m.audited(gate.ServerOptions()), guard.ServerOptions(), m.limiter.ServerOptions(),
		m.releases.serverOptions(), m.expected.serverOptions(m.core.Store), recalling(m.core), m.core.Rights.ServerOptions(), explainingMoves(m.core),
	)...)
	gate.Register(server)
	services := m.limiter.Registrar(server, gate)
	pb.RegisterFileSystemMasterClientServiceServer(services, &fileService{core: m.core, unfenced: m.unfenced})
	pb.RegisterWorkerManagerMasterClientServiceServer(services, &workerManagerService{core: m.core})
	pb.RegisterMetricsMasterClientServiceServer(services, &metricsService{Master: m})
	pb.RegisterServiceVersionClientServiceServer(services, &versionService{core: m.core})
	clusterpb.RegisterClusterServer(services, &clusterService{Master: m})
	clusterpb.RegisterWorkersServer(services, &workersService{Master: m})
	clusterpb.RegisterFileSourcesServer(services, &sourcesService{workers: &workersService{Master: m}})
	clusterpb.RegisterAccessServer(services, &accessService{core: m.core})
	clusterpb.RegisterAdminServer(services, &adminService{Master: m})
	clusterpb.RegisterPathsServer(services, &pathsService{core: m.core})
	daemon.RegisterInspection(server, m.conf.Load, hostOf(m.self.Address), m.log, nil, portcheck.Prober{
		Role: conf.RoleMaster, Network: m.options.Network, Known: func(context.Context) []string { return knownAddresses(m.core) },
	})
	clusterpb.RegisterJobsServer(services, m.jobs)
	clusterpb.RegisterWritesServer(services, &writesService{fileService: &fileService{core: m.core, unfenced: m.unfenced}})
	clusterpb.RegisterQueuesServer(services, &queueService{core: m.core})
	clusterpb.RegisterWritebackServer(services, &writebackService{core: m.core})
	clusterpb.RegisterFilesServer(services, &filesService{core: m.core, releases: &m.releases})
	objects := objects.New(m.core, m.options.MultipartAfter)
	clusterpb.RegisterObjectsServer(services, objects)
	clusterpb.RegisterDescriptionsServer(services, objects)
	snapshots := m.newSnapshots()
	clusterpb.RegisterSnapshotsServer(services, snapshots)
	clusterpb.RegisterSnapshotChecksServer(services, snapshots)
	clusterpb.RegisterFeedServer(services, &feedService{core: m.core})
	clusterpb.RegisterMembershipServer(services, m.core.Quorum.Service())
	clusterpb.RegisterHealthServer(services, m.health)
	pb.RegisterBlockWorkerServer(services, m.readThrough)
	clusterpb.RegisterLocksServer(services, &locksService{core: m.core})
	clusterpb.RegisterConsoleServer(services, m.newConsoleService())
	clusterpb.RegisterHostsServer(server, m.admission.hosts)
	certificates := m.serveCertificates(server)
	clusterpb.RegisterAccessKeysServer(services, &accessKeysService{core: m.core, revoked: certificates.noteRevokedKey})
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
	case <-m.core.Raft.Failed():
		m.fail(m.core.Raft.Err())
	case <-m.core.Store.Failed():
		m.fail(m.core.Store.Err())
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
	if t := m.core.CurrentTerm(); t != nil && m.options.NewMountsOnly { // or the next process waits for a mount that has just ended
		ctx, cancel := context.WithTimeout(t.Ctx, time.Second)
		t.Keeper.Table.Record(ctx)
		cancel()
	}
	var err error
	if m.core.Raft != nil {
		err = m.core.Raft.Close()
	}
	m.cancel()
	m.mu.Lock()
	servers := m.mu.servers
	m.mu.Unlock()
	for _, s := range servers {
		s.Stop()
	}
	m.core.Quorum.Stop()
	m.wg.Wait()
	m.core.Quorum.Close()
	if m.audit != nil {
		m.audit.Close()
	}
	if m.core.Store != nil {
		err = errors.Join(err, m.core.Store.Close())
	}
	m.core.Sources.Close()
	return err
}

// AwaitService returns when this master does its part: it leads and answers for the namespace, or follows a leader. It fails
// when ctx ends.
func (m *Master) AwaitService(ctx context.Context) error {
	for !m.serves() {
		if !retry.Sleep(ctx, m.options.Heartbeat) {
			return ctx.Err()
		}
	}
	return nil
}

func (m *Master) serves() bool {
	if !m.core.Quorum.Joined() {
		return false
	}
	if role, _ := m.core.Raft.Watch(); role.Leader != m.core.Identity.ID {
		return role.Leader != 0
	}
	_, err := m.core.Leads()
	return err == nil
}

// Alive goes through what everything else waits for, the log and the namespace, and returns unless one of them is stuck.
func (m *Master) Alive() {
	if m.core.Quorum.Joined() {
		m.core.Raft.Status()
		rootReady(m.core)
	}
}

// Ready says why this master does not do its part: it knows no leader, leads and cannot answer for the namespace yet, or lacks
// changes that a majority has agreed on.
func (m *Master) Ready(ctx context.Context) error {
	if m.fenced.Load() {
		return errors.New("this master is fenced: its cluster was recovered without it")
	}
	if !m.core.Quorum.Joined() {
		return errors.New("this master looks for its cluster: a majority of the masters is not there yet")
	}
	status := m.core.Raft.Status()
	switch {
	case m.core.Quorum.Removed():
		return errors.New("this master was removed from its cluster")
	case status.Leader == 0:
		return errors.New("no master leads")
	}
	if status.Leader == m.core.Identity.ID {
		if _, err := m.core.Leads(); err != nil {
			return errors.New("this master has begun to lead, and cannot answer yet")
		}
	}
	for {
		applied := m.core.Store.Stats().Applied
		if applied >= status.Commit {
			return nil
		}
		if !retry.Sleep(ctx, m.options.Heartbeat/10) {
			return fmt.Errorf("this master catches up: it has applied entry %d of %d", applied, status.Commit)
		}
	}
}

// Leader is where clients find the leading master, as far as this one knows.
func (m *Master) Leader(context.Context) string {
	if !m.core.Quorum.Joined() {
		return ""
	}
	return m.core.LeaderAddress()
}

// Reload takes over what changed in the configuration of a running master: the options of all under file systems, such as keys,
// and the mounts that it no longer expects. With an error nothing has changed.
func (m *Master) Reload(c *conf.Conf) error {
	changed, err := m.core.Sources.SetOptions(UFSOptions(c))
	if err != nil {
		return err
	}
	m.conf.Store(c)
	expected := expectedPaths(c.List(expectedProperty))
	m.expected.drop(func(path string) bool { return !slices.Contains(expected, path) })
	if changed {
		var mounts []int64
		for _, mount := range m.core.Store.Mounts() {
			mounts = append(mounts, mount.ID)
		}
		m.core.Workers.Tell(&clusterpb.WorkerOrders{ForgetMounts: mounts})
	}
	return nil
}
