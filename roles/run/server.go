package run

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/host"
	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/roles/daemon"
	"goosefs/roles/local"
	"goosefs/roles/mount"
)

const (
	// abandonWithin is how long a server without tasks may take to unmount and close its files. It stores nothing more.
	abandonWithin = 3 * time.Second
	// reportWithin is how long a host that cannot start waits for the others, to give them the reason.
	reportWithin = 10 * time.Second
	// startWithin is how long all hosts may take to start once they have met. Each step has a shorter limit, but a host may hang.
	startWithin = 10 * time.Minute
)

// jobHost is one host's part of the cache of goosefs run: a worker, a mount unless it is for --s3, and on one of the hosts the master. It is
// the cluster of goosefs mount, which a job of several hosts connects by TLS instead of Unix sockets.
//
// All hosts take the same steps, each of which ends with a [Exchange]:
//
//  1. They choose the master's host.
//  2. That host starts the master.
//  3. The others start their workers.
//  4. Each mounts. Only then do programs start, so every reader sees all workers.
//  5. They wait for all programs, and until the source has what those have written ([Host.Run]). Then each unmounts.
//  6. The master's host waits for the changes that came with that. Then all stop.
type jobHost struct {
	*mount.Server
	request    runRequest
	tasks      *Host
	group      *Group
	succession *succession

	masterHost int
	cluster    local.Cluster
	masters    *client.FS
	holder     daemon.Env
	patience   time.Duration // see [Offer]
	stuck      bool          // the latest flush of step 5 has failed
	cleanups   []func()
}

// serveTasks is the life of a host's server.
func serveTasks(e daemon.Env, listener net.Listener, r runRequest, s *succession) error {
	ctx, tasks := Serve(listener, r.Task, cmp.Or(r.Mount.Point, r.Mount.Shown()))
	context.AfterFunc(ctx, func() { time.AfterFunc(abandonWithin, func() { os.Exit(1) }) })
	tasks.AwaitStarter()
	h := &jobHost{request: r, tasks: tasks, succession: s}
	h.Server = &mount.Server{Request: r.Mount, Attached: "/", Root: "/", Say: tasks.Say, Store: s, Resumed: s.resumes()}
	limit := r.Task.Timeout + startWithin
	late := time.AfterFunc(limit, func() {
		tasks.Finish(fmt.Errorf("the cache has not started within %s; see mount.log below %s on each host", limit, r.Mount.Cache))
		os.Exit(1)
	})
	offered, err := h.start(ctx, e)
	if late.Stop(); err == nil {
		err = h.serve(ctx, offered)
	}
	for _, cleanup := range slices.Backward(h.cleanups) {
		cleanup()
	}
	tasks.Finish(err)
	return err
}

func (h *jobHost) atEnd(cleanup func()) { h.cleanups = append(h.cleanups, cleanup) }

func (h *jobHost) hasMaster() bool { return h.masterHost == h.group.Host }

// Write passes warnings about the configuration to the user.
func (h *jobHost) Write(line []byte) (int, error) {
	h.Say("%s", strings.TrimSpace(string(line)))
	return len(line), nil
}

// start takes the steps up to the start of the programs.
func (h *jobHost) start(ctx context.Context, e daemon.Env) (offered, error) {
	stop := Announce(h.Say, "waiting for %s to answer", h.Shown())
	e, cfg, failure := h.probeSource(ctx, e)
	stop()
	o := Options{Placement: h.request.Task.Placement, Meeting: h.request.Task.Meeting, Token: pki.NewClusterToken(), Slots: h.tasks.Slots(), Say: h.Say}
	if failure != nil {
		o.Timeout = min(o.Timeout, reportWithin)
	}
	var err error
	if h.group, err = Join(ctx, o); err != nil {
		return nil, cmp.Or(failure, err)
	}
	h.atEnd(h.group.Close)
	var own journal
	if failure == nil {
		own = journal{h.HasPending(h.Identity), h.JournalTime(h.Identity)}
	}
	journals, err := Exchange(ctx, h.group, own, failure)
	if err != nil {
		return nil, err
	}
	defer Announce(h.Say, "waiting for the cache of %s to start", h.Shown())()
	h.patience, h.Quiet = cfg.Duration(unmountProperty), h.group.Host > 0 || h.Resumed
	if _, _, inCluster := h.Cluster(); inCluster {
		err = h.openCluster(ctx, e, cfg)
	} else {
		h.masterHost, h.Alone = chooseMaster(journals), len(journals) == 1
		err = h.startRoles(ctx, e)
	}
	if err != nil {
		return nil, err
	}
	pendingBefore := h.Folder.Record.Pending
	offered, err := h.offer(ctx)
	if err = h.barrier(ctx, err); err != nil {
		offered.withdraw()
		h.Folder.Record.Pending = pendingBefore || h.Resumed // no program has run
		h.Save()
	}
	return offered, err
}

// startRoles starts the master, and then the workers of the other hosts.
func (h *jobHost) startRoles(ctx context.Context, e daemon.Env) (err error) {
	var own masterInfo
	if h.hasMaster() {
		own, err = h.startMaster(ctx, e)
	}
	all, err := Exchange(ctx, h.group, own, err)
	if err != nil {
		return err
	}
	if !h.hasMaster() {
		err = h.startWorker(ctx, e, all[h.masterHost])
	}
	if err = h.barrier(ctx, err); err != nil {
		return err
	}
	return local.AwaitWorkers(ctx, h.masters, len(all))
}

// probeSource is [mount.Server.Configure]. All hosts would give the same warnings, and make the same trial write, so only the first does.
func (h *jobHost) probeSource(ctx context.Context, e daemon.Env) (daemon.Env, *conf.Conf, error) {
	if p := h.request.Task.Placement; p.Slot > 0 && !p.ByRank || h.Resumed {
		defer func(say func(string, ...any), writable bool) { h.Say, h.Writable = say, writable }(h.Say, h.Writable)
		h.Say, h.Writable = func(string, ...any) {}, false
	}
	e, cfg, err := h.Configure(ctx, e, h)
	if h.request.S3Path != "" { // its namespace differs from that of a mount
		h.Attached, h.Identity.Text = h.request.S3Path, h.Identity.Text+"\x00s3"
	}
	return e, cfg, err
}

func (h *jobHost) barrier(ctx context.Context, err error) error {
	_, err = Exchange(ctx, h.group, struct{}{}, err)
	return err
}

// serve takes the remaining steps.
func (h *jobHost) serve(ctx context.Context, offered offered) error {
	if n := len(h.group.Hosts); n > 1 && h.hasMaster() {
		h.Say("%d hosts share one cache; its master is on %s", n, h.group.Hosts[h.masterHost])
	}
	mayBePending := h.Writable || h.Folder.Record.Pending
	flush := func(say func(string, ...any)) error {
		if !mayBePending {
			return nil
		}
		return h.flush(ctx, runFailingFor, progressAfterASecond(say))
	}
	service := Service{
		Offer: Offer{Folder: h.Folder.Dir, Patience: h.patience},
		Flush: func(say func(string, ...any)) error {
			err := flush(say)
			if _, stuck := errors.AsType[*client.StuckError](err); err == nil || stuck { // the master answers
				err = errors.Join(err, h.checkLoss(ctx))
			}
			return errors.Join(err, offered.check())
		},
		Settle: func() {
			offered.awaitWriters(ctx)
			h.stuck = flush(h.Say) != nil
		},
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	if h.replaceable() {
		service.Handover, service.Files = h.succession.handover(h.Folder.Dir)
		go h.reportLosses(running)
	}
	go h.hurry(running)
	h.tasks.Run(h.group, service)
	defer Announce(h.Say, "waiting until the cache has ended")()
	failure := offered.withdraw()
	h.barrier(ctx, nil) // Run has warned of hosts that have left, and the next step fails without the master's
	return errors.Join(failure, h.store(ctx))
}

// replaceable reports whether a successor could go on where this server is killed. It would have no other hosts, and show the source as it
// is by then.
func (h *jobHost) replaceable() bool {
	return len(h.group.Hosts) == 1 && !h.Frozen() && len(h.Identity.Pins) == 0 && (h.Point == "" || h.succession.hasConnection())
}

// masterGoneAfter is how long a host tries to reach the job's master. No other takes its place, and a launcher may be waiting to restart the job.
const masterGoneAfter = 10 * time.Second

// masterInfo is what the master's host gives the others.
type masterInfo struct {
	Address     string
	Master      mount.Master
	Root, Image string // see [mount.Server]
}

// journal is what a host has for the role of master.
type journal struct {
	Pending bool      // changes of an earlier run
	Written time.Time // zero: it has none that caches belong to
}

// chooseMaster returns the host whose journal has pending changes, or else the newest one. A worker that joins another journal than its last
// loses its cache.
func chooseMaster(journals []journal) (host int) {
	for i, j := range journals {
		if best := journals[host]; j.Pending && !best.Pending || j.Pending == best.Pending && j.Written.After(best.Written) {
			host = i
		}
	}
	return host
}

func (h *jobHost) takeFolder(ctx context.Context) (err error) {
	if h.succession.resumes() {
		h.Folder, err = mount.TakeAgain(ctx, h.succession.Folder, h.Request)
	} else {
		h.Folder, err = mount.Take(ctx, h.Request, h.Identity, h.Say)
	}
	if err != nil {
		return h.explainOccupied(err)
	}
	h.atEnd(h.Folder.Close)
	return h.Folder.TakeOutput()
}

// openCluster prepares the mount of a source that is a directory of another cluster.
func (h *jobHost) openCluster(ctx context.Context, e daemon.Env, cfg *conf.Conf) (err error) {
	if err := h.takeFolder(ctx); err != nil {
		return err
	}
	if h.holder, err = h.PlanInCluster(ctx, e, cfg); err != nil {
		return err
	}
	if h.masters, err = daemon.NewClient(cfg, os.Stderr); err == nil {
		h.atEnd(func() { h.masters.Close() })
	}
	return err
}

// startMaster starts the master and this host's worker, and prepares the namespace.
func (h *jobHost) startMaster(ctx context.Context, e daemon.Env) (info masterInfo, err error) {
	if info.Address, err = h.startCluster(ctx, e, ""); err != nil {
		return info, err
	}
	if err = local.AwaitWorkers(ctx, h.masters, 1); err == nil && h.request.S3Path != "" {
		err = h.prepareBucket(ctx)
	}
	if err == nil {
		err = h.SetAccess(ctx, h.masters)
	}
	if err == nil && h.Frozen() {
		err = h.PrepareSnapshot(ctx, h.masters)
	}
	if err != nil {
		return info, err
	}
	cluster, err := h.masters.Cluster(ctx)
	host, _ := os.Hostname()
	info.Master, info.Root, info.Image = mount.Master{Cluster: cluster.ID, Host: host}, h.Root, h.Image
	return info, err
}

// startWorker starts the worker of a host without the master.
func (h *jobHost) startWorker(ctx context.Context, e daemon.Env, info masterInfo) error {
	h.Master, h.Root, h.Image = info.Master, info.Root, info.Image
	_, err := h.startCluster(ctx, e, info.Address)
	return err
}

// startCluster starts this host's roles. They include the master if masterAddress is empty. It returns the master's address.
func (h *jobHost) startCluster(ctx context.Context, e daemon.Env, masterAddress string) (string, error) {
	if err := h.takeFolder(ctx); err != nil {
		return "", err
	}
	network, err := h.networkProperties(masterAddress)
	if err != nil {
		return "", err
	}
	l, holder, err := h.Plan(e, network)
	if err != nil {
		return "", err
	}
	if l.NoMaster = masterAddress != ""; h.request.S3Path != "" {
		l.Mounts = 0
	}
	e.Properties = l.Master
	cfg, err := e.Load(conf.RoleMaster, io.Discard)
	if err != nil {
		return "", err
	}
	log := daemon.Logger(cfg, os.Stderr)
	daemon.PaceGC(ctx, daemon.GCPercent)
	daemon.TrimMemorySoon()
	if h.cluster, err = local.Start(ctx, e, l, cfg, log); err != nil {
		return "", err
	}
	h.atEnd(func() {
		if err := h.cluster.Stop(); err != nil {
			log.Error("cannot stop the master cleanly", "err", err)
		}
	})
	h.holder = holder
	h.holder.Properties = append(holder.Properties, fmt.Sprintf("-D%s=%d", daemon.MemoryProperty, h.cluster.Memory.Mount))
	var retryFor time.Duration
	if l.NoMaster {
		retryFor = masterGoneAfter
	}
	if h.masters, err = local.ClientWithin(cfg, retryFor); err != nil {
		return "", err
	}
	h.atEnd(func() { h.masters.Close() })
	return cfg.MasterAddresses()[0], nil
}

// networkProperties reserves this host's ports, and returns the properties by which the roles reach each other and nobody else reaches them.
func (h *jobHost) networkProperties(masterAddress string) ([]string, error) {
	var failed error
	port := func() int {
		port, release, err := host.HoldPort()
		if failed = errors.Join(failed, err); err == nil {
			h.atEnd(release)
		}
		return port
	}
	if h.group.Address == "" {
		return mount.SocketProperties(h.Folder.Dir), nil
	}
	var properties []string
	secrets, own := filepath.Join(h.Folder.Dir, "job"), h.group.Address
	token := filepath.Join(secrets, "token")
	h.atEnd(func() { os.RemoveAll(secrets) })
	// A killed run has left the certificates of its own token.
	if err := errors.Join(os.RemoveAll(secrets), os.Mkdir(secrets, 0o700), os.WriteFile(token, []byte(h.group.Token+"\n"), 0o600)); err != nil {
		return nil, err
	}
	if masterAddress == "" {
		rpc, journal := port(), port()
		masterAddress = wire.HostPort(own, rpc)
		properties = append(properties, daemon.MasterHostnameProperty+"="+own, "goosefs.master.rpc.port="+strconv.Itoa(rpc),
			"goosefs.master.embedded.journal.port="+strconv.Itoa(journal), "goosefs.master.embedded.journal.addresses="+wire.HostPort(own, journal))
	}
	properties = append(properties,
		"goosefs.master.rpc.addresses="+masterAddress,
		"goosefs.worker.hostname="+own, "goosefs.worker.rpc.port="+strconv.Itoa(port()), "goosefs.user.hostname="+own,
		"goosefs.locality.node=job-host-"+strconv.Itoa(h.group.Host), // hosts may be containers of one machine
		daemon.TokenFileProperty+"="+token, daemon.TLSFolderProperty+"="+filepath.Join(secrets, "tls"),
		"goosefs.security.authentication.kernel.enabled=false", // which would admit the other users of this host
		"goosefs.master.web.port=0", "goosefs.worker.web.port=0",
	)
	return properties, failed
}

// prepareBucket attaches the source where S3 clients look for it.
func (h *jobHost) prepareBucket(ctx context.Context) error {
	mounts, err := h.masters.Mounts(ctx)
	if err == nil && !slices.ContainsFunc(mounts, func(m client.MountPoint) bool { return m.Path == h.Attached }) {
		if err = h.masters.Mkdir(ctx, path.Dir(h.Attached), client.MkdirOptions{Recursive: true, AllowExists: true}); err == nil {
			err = h.masters.Mount(ctx, h.Attached, h.Source, client.MountOptions{ReadOnly: !h.Writable})
		}
	}
	return err
}

// succession is what a server of goosefs run gets from a killed predecessor, and leaves with its tasks for a successor; see [Handover].
// It is the [mount.ConnectionStore] of its mount.
type succession struct {
	successionState
	lock, socket *os.File
	connection   *fuse.Connection // nil: there is no mount
	covered      *os.File         // see [mount.CoveredFolder]; may be nil
}

type successionState struct {
	Folder string    // of the cache; empty: there was no predecessor
	Since  time.Time // see [mount.CoveredFolder]
}

// newSuccession reads a [Launch]. Behind the lock and the socket come the two files of a connection, and the covered folder.
func newSuccession(files []*os.File, from *Handover) (*succession, error) {
	s := &succession{lock: files[0], socket: files[1]}
	if len(files) > 3 {
		s.connection = &fuse.Connection{Device: files[2], Kept: files[3]}
	}
	if len(files) > 4 {
		s.covered = files[4]
	}
	if from == nil {
		return s, nil
	}
	return s, json.Unmarshal(from.State, &s.successionState)
}

func (s *succession) resumes() bool { return s.Folder != "" }

// hasConnection reports whether there is a mount that another process could serve.
func (s *succession) hasConnection() bool { return s.connection != nil && s.connection.Resumable() }

// handover returns what the tasks are to hold.
func (s *succession) handover(folder string) (*Handover, []*os.File) {
	state, _ := json.Marshal(successionState{folder, s.Since}) // it has only a string and a time
	files := []*os.File{s.socket}
	if s.connection != nil {
		if files = append(files, s.connection.Device, s.connection.Kept); s.covered != nil {
			files = append(files, s.covered)
		}
	}
	return &Handover{State: state}, files
}

func (s *succession) Take(mountpoint string) *fuse.Connection {
	if s.connection == nil {
		return nil
	}
	if s.connection.Point = mountpoint; !s.connection.Alive() { // the predecessor was about to end
		s.connection.Close()
		return nil
	}
	return s.connection
}

func (s *succession) Put(c *fuse.Connection) error {
	s.connection = c
	return nil
}

// Drop has nothing to do: the tasks close their files when they leave.
func (s *succession) Drop() {}
