package worker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/host/memory"
	"goosefs/internal/host/pagecache"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"
	"goosefs/internal/wire/lane"
	"goosefs/internal/wire/pb"
	"goosefs/internal/wire/portcheck"
	"goosefs/roles/daemon"
	"goosefs/roles/daemon/metrics"
	"goosefs/roles/worker/fill"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/experimental"
)

// Worker is one worker process.
type Worker struct {
	options       Options
	conf          atomic.Pointer[conf.Conf] // as it is now, see [Worker.Reload]; nil in tests
	log           *slog.Logger
	started       time.Time
	cache         *blockcache.Cache
	masters       *client.FS
	sources       *sources
	counts        *counts
	fills         *fetcher
	reports       *reporter
	calls         metrics.Calls
	limiter       *auth.Limiter
	grants        *grants
	uploads       uploadOrders
	openWrites    *openWrites
	writtenBlocks *writtenBlocks
	server        *grpc.Server
	lanes         *lane.Server
	activeReads   activeStreams
	activeWrites  activeStreams
	writesAwaited atomic.Bool // by [Worker.HandOver]
	leaving       leaving
	takes         takes
	retained      retained
	hot           hotFiles
	shares        *cacheShares
	shortCircuit  *shortCircuit       // nil: no descriptors are handed out
	async         *semaphore.Weighted // calls to cache something in the background
	relays        *semaphore.Weighted // reads that are passed on to other workers
	loading       *semaphore.Weighted // bytes that the masters ordered to load

	epochs     epochs
	membership membership
	frames     *lane.Buffers // what is read of the cache, until it is sent
	buffers    pagecache.Buffers

	ctx    context.Context // ends when the worker stops
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// How long a read of what is not cached waits for the masters to say where it comes from. Its client is waiting too,
// and has other workers to ask.
const (
	mastersFor = 10 * time.Second // an election takes a second or two
	refusedFor = 4 * time.Second  // while no master listens at all
)

// Start brings a worker up. Close stops it.
func Start(o Options) (*Worker, error) {
	o = o.WithDefaults()
	w := &Worker{options: o, log: o.Log, started: time.Now(), async: semaphore.NewWeighted(asyncWaiting), relays: semaphore.NewWeighted(relaysAtOnce), loading: semaphore.NewWeighted(loadBytes)}
	budget := o.budget()
	w.frames, w.buffers.Bytes, w.uploads.memory = lane.NewBuffers(budget.Frames), budget.Direct, memory.NewPool(budget.Uploads)
	w.conf.Store(o.Conf)
	w.limiter = auth.NewLimiter(o.Limits, o.Log)
	w.ctx, w.cancel = context.WithCancel(context.Background())
	if err := w.start(); err != nil {
		w.Close()
		return nil, err
	}
	return w, nil
}

func (w *Worker) start() (err error) {
	o := w.options
	if w.cache, err = blockcache.Open(o.Cache); err != nil {
		return err
	}
	w.membership.join(w.cache.Cluster())
	w.membership.roster = history.NewRoster(o.Masters, o.rosterDir, o.Log)
	w.masters, err = client.New(client.Config{
		Masters: o.Masters, Network: o.Network, Login: o.Login, Worker: true, Cluster: w.membership.cluster, Log: o.Log,
		RetryFor: mastersFor, RefusedFor: refusedFor, Roster: w.membership.roster, ReadAheadTotal: o.budget().ReadAhead,
	})
	if err != nil {
		return err
	}
	w.openWrites, w.writtenBlocks = newOpenWrites(), newWrittenBlocks(w.cache)
	w.sources = newSources(w.ctx, w.masters, w.openUFS, o.UFSWait)
	w.grants = newGrants(w.masters.CheckFile, w.sources.epoch)
	w.grants.withoutLeader = o.WithoutLeader
	w.counts = &counts{cache: w.cache, meters: w.sources.meters}
	w.fills = newFetcher(w.ctx, w.counts, w.sources, o)
	w.fills.assembler = w.masters
	w.shares = newCacheShares(w.cache, w.masters.FindSources, o.Log)
	w.fills.shares = w.shares
	w.fills.self, w.fills.node, w.fills.neighbours = w.ID(), o.Node, w.masters
	w.reports = &reporter{worker: w}
	listener, err := w.listen()
	if err != nil {
		return err
	}
	o.Auth.Open = []string{clusterpb.Hosts_Owner_FullMethodName}
	if n, ok := o.Network.(*wire.TLS); ok {
		o.Auth.Remote = auth.IdentAsker{Network: n, Masters: w.masters.Masters}.Remote
	}
	gate := auth.NewGate(o.Auth)
	pins := history.Guard{Own: w.membership.served}
	w.lanes = lane.NewServer(wire.StreamStatus(w.log))
	w.server = wire.NewServer(w.log, slices.Concat(w.lanes.Options(wire.ServerCredentials()), w.calls.ServerOptions(), gate.ServerOptions(), pins.ServerOptions(), w.limiter.ServerOptions(), w.newGuard().serverOptions(), []grpc.ServerOption{
		grpc.ForceServerCodecV2(lane.NewCodec()), experimental.BufferPool(w.frames.BufferPool), grpc.ChainStreamInterceptor(w.countStreams),
		grpc.InitialWindowSize(int32(o.budget().Window)),
	})...)
	gate.Register(w.server)
	clusterpb.RegisterHostsServer(w.server, auth.IdentHost{Gate: o.Auth})
	services := w.limiter.Registrar(w.server, gate)
	pb.RegisterBlockWorkerServer(services, &blockService{Worker: w})
	clusterpb.RegisterPeersServer(services, &peerService{peers: newPeers(w.ID()), worker: w})
	clusterpb.RegisterPrefetchServer(services, &prefetchService{worker: w})
	clusterpb.RegisterHintsServer(services, hintService{worker: w})
	clusterpb.RegisterProbeServer(services, probeService{})
	clusterpb.RegisterFailoversServer(services, failoverService{worker: w})
	daemon.RegisterInspection(w.server, w.conf.Load, o.Host, w.log, func() []*clusterpb.HotFile { return w.hot.hottest(time.Now()) },
		portcheck.Prober{Role: conf.RoleWorker, Network: o.Network, Known: w.knownAddresses})
	w.wg.Go(func() {
		if err := w.server.Serve(listener); err != nil && w.ctx.Err() == nil {
			w.log.Error("gRPC server stopped", "err", err)
		}
	})
	w.shortCircuit = w.startShortCircuit()
	w.reports.reportTo(w.masters.Masters())
	w.wg.Go(w.reports.followMasters)
	w.wg.Go(w.watchOutages)
	w.wg.Go(func() { w.shares.run(w.ctx) })
	return nil
}

func (w *Worker) listen() (net.Listener, error) {
	host := w.options.Host
	if w.options.Bind != "" {
		host = w.options.Bind
	}
	addr := wire.HostPort(host, w.options.Port)
	l, err := w.options.Network.Listen(addr)
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("%s is in use: another goosefs worker may be running on this host; stop it or set another goosefs.worker.rpc.port: %w", addr, syscall.EADDRINUSE)
	}
	return l, err
}

// ID is the worker's number: it stays with its disks.
func (w *Worker) ID() int64 { return w.cache.StoreID() }

// address is where others reach this worker.
func (w *Worker) address() string { return wire.HostPort(w.options.Host, w.options.Port) }

// Used is how many bytes the cache takes on its disks.
func (w *Worker) Used() (bytes int64) {
	for _, tier := range w.cache.Usage() {
		bytes += tier.Used
	}
	return bytes
}

// Close stops the worker. The cache stays on disk.
func (w *Worker) Close() error {
	w.cancel()
	if w.server != nil {
		w.lanes.Stop()
		w.server.Stop()
	}
	if w.shortCircuit != nil {
		w.shortCircuit.close()
	}
	w.wg.Wait()
	if w.fills != nil {
		w.fills.Stop()
		w.async.Acquire(context.Background(), asyncWaiting) // they end with the worker's context
	}
	if w.sources != nil {
		w.sources.close()
	}
	var err error
	if w.masters != nil {
		err = w.masters.Close()
	}
	if w.cache != nil {
		err = errors.Join(err, w.cache.Close())
	}
	return err
}

// Reload takes over what changed in the configuration of a running worker: the quotas of its folders.
func (w *Worker) Reload(c *conf.Conf) error {
	tiers, err := c.Tiers()
	if err != nil {
		return err
	}
	for _, t := range tiers {
		for _, d := range t.Dirs {
			if err := w.cache.SetQuota(d.Path, d.Quota); err != nil {
				w.log.Warn("the quota of a cache directory has no effect yet", "dir", d.Path, "err", err)
			}
		}
	}
	w.conf.Store(c)
	return nil
}

// Reasons why a flight ends, other than an error of the source.
var (
	errStopping = fill.ErrStopping
	errRetired  = errors.New("its mount point was changed")
)

// readError has a message for users, and operation, path and errno for programs.
type readError struct {
	text  string
	at    *fs.PathError
	cause error // as the source gave it, if it did; see [sourceHealth]
}

func (e *readError) Error() string { return e.text }
func (e *readError) Unwrap() error { return e.at }

func readErrorf(path string, errno syscall.Errno, format string, args ...any) error {
	return &readError{text: fmt.Sprintf(format, args...), at: &fs.PathError{Op: "read", Path: path, Err: errno}}
}

// sourceErrorf is readErrorf for an error of the source.
func sourceErrorf(cause error, path string, errno syscall.Errno, format string, args ...any) error {
	return &readError{fmt.Sprintf(format, args...), &fs.PathError{Op: "read", Path: path, Err: errno}, cause}
}

// sourceGone: the under file system no longer has the version that the reader opened.
func sourceGone(path string, err error) error {
	return sourceErrorf(err, path, syscall.ESTALE, "file changed in UFS since open: %s: %v", path, err)
}

// sourceFailed: the under file system returned an error. It is an I/O error whatever its kind, so that readers do not
// mistake it for an error of this worker.
func sourceFailed(err error) error {
	errno := errnoOf(err)
	if errno != syscall.EACCES {
		errno = syscall.EIO
	}
	return sourceErrorf(err, placeOf(err, "the under file system"), errno, "cannot read from the under file system: %v", err)
}

// placeOf returns the URL or path that an error names.
func placeOf(err error, otherwise string) string {
	if at, ok := errors.AsType[*fs.PathError](err); ok && at.Path != "" {
		return at.Path
	}
	return otherwise
}

func errnoOf(err error) syscall.Errno {
	errno, _ := errors.AsType[syscall.Errno](err)
	return errno
}
