// Package local runs a whole cluster in one process: a master, workers and perhaps a proxy. That is goosefs local, and also the private
// cluster of goosefs mount and goosefs run, which adapt a [Plan] and pass it to [Start].
package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/host/memory"
	"goosefs/internal/pki"
	"goosefs/internal/proc"
	"goosefs/internal/retry"
	"goosefs/internal/secrets"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/paths"
	"goosefs/roles/console"
	"goosefs/roles/daemon"
	"goosefs/roles/daemon/metrics"
	"goosefs/roles/master"
	"goosefs/roles/proxy"
	"goosefs/roles/worker"

	"github.com/urfave/cli/v2"
)

const (
	localDir     = ".goosefs-local"
	localKey     = "secrets.key"    // in that folder
	localStorage = "underFSStorage" // in that folder: the default root
	localQuota   = "4GB"
	localWorkers = 16 // at most; each has a loopback address of its own
	localLimit   = 60 * time.Second
	rootProperty = "goosefs.master.mount.table.root.ufs"
)

// Command is goosefs local. probe checks a root that is no folder.
func Command(e daemon.Env, probe Probe) *cli.Command {
	return &cli.Command{
		Name:      "local",
		Usage:     "run a master and a worker on 127.0.0.1, on the ports that examples of GooseFS clients use (9200 and 9203)",
		UsageText: "goosefs local [--dir DIR] [--workers N] [--proxy] [-Dkey=value]... [SOURCE]",
		Description: "SOURCE, a folder or a URI, is mounted at /. By default it is a folder below --dir, which also holds state and cache. --dir must be outside of\n" +
			"SOURCE, and belongs to one SOURCE. The cluster runs until Ctrl-C. The command sets folders and addresses itself, unless -D\n" +
			"does; it reads all other properties from the usual places.\n" +
			"It serves only you and root, unless -D" + auth.OwnerOnlyProperty + "=false.\n" +
			"Ctrl-C waits for pending changes; a second one leaves them to the next start.\n" +
			"Worker i listens on 127.0.0.i, so that clients see separate hosts: versions from 0.2.1 need two workers for ASYNC_THROUGH.\n\n" +
			"Examples:\n" +
			"  goosefs local\n" +
			"  goosefs local --workers 2 /srv/data\n" +
			"  goosefs local --proxy s3://bucket\n" +
			"  goosefs local -Dgoosefs.master.rpc.port=19200 -Dgoosefs.worker.rpc.port=19203",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "dir", Value: localDir, Usage: "the folder for state and cache"},
			&cli.IntFlag{Name: "workers", Value: 1, Usage: fmt.Sprintf("the number of workers, at most %d", localWorkers)},
			&cli.BoolFlag{Name: "proxy", Usage: "serve S3 too, on 127.0.0.1:9211", DisableDefaultText: true},
		},
		Action: func(c *cli.Context) error {
			l, err := NewPlan(c.String("dir"), c.Args().Slice(), c.Int("workers"), e.Properties)
			if err != nil {
				return cli.Exit("local: "+err.Error(), 2)
			}
			l.proxy, l.probe = c.Bool("proxy"), probe
			return daemon.Exit(runLocal(c.Context, e, l, c.App.Writer, c.App.ErrWriter))
		},
	}
}

// A Probe fails unless a source can be read with the given options. say gets warnings.
type Probe func(ctx context.Context, source string, options map[string]string, say func(format string, args ...any)) error

// Plan is what a local cluster starts from: the properties of its master and workers.
type Plan struct {
	dir, root string
	Master    []string // -Dkey=value
	workers   [][]string
	proxy     bool                  // it has the master's properties
	NoMaster  bool                  // another host of the job has the master
	Mounts    int                   // child processes that share its memory
	Adjust    func(*master.Options) // sets what properties cannot say; may be nil
	probe     Probe                 // of goosefs local
}

// NewPlan makes the plan from the command line. It changes nothing.
func NewPlan(dir string, folders []string, workers int, typed []string) (Plan, error) {
	if len(folders) > 1 {
		return Plan{}, fmt.Errorf("unexpected %q; one source is the root", folders[1])
	}
	if workers < 1 || workers > localWorkers {
		return Plan{}, fmt.Errorf("--workers %d: write a number from 1 to %d", workers, localWorkers)
	}
	l := Plan{}
	var err error
	if l.dir, err = PlainPath("--dir", dir); err != nil {
		return Plan{}, err
	}
	l.root = filepath.Join(l.dir, localStorage)
	if len(folders) == 1 {
		if l.root, err = localRoot(folders[0]); err != nil {
			return Plan{}, err
		}
	}
	common := []string{
		"goosefs.work.dir=" + l.dir,
		"goosefs.master.hostname=127.0.0.1",
		"goosefs.proxy.web.bind.host=127.0.0.1",
		"goosefs.user.file.replication.durable=1", // all workers are on this host
		"goosefs.master.rpc.addresses=${goosefs.master.hostname}:${goosefs.master.rpc.port}",
		"goosefs.master.embedded.journal.addresses=${goosefs.master.hostname}:${goosefs.master.embedded.journal.port}",
		rootProperty + "=" + l.root,
	}
	l.Master = slices.Concat(common, []string{"goosefs.master.secrets.key.file=${goosefs.work.dir}/" + localKey}, typed)
	for i := range workers {
		own := filepath.Join(l.dir, fmt.Sprintf("worker-%d", i))
		l.workers = append(l.workers, append(append(common[:len(common):len(common)],
			fmt.Sprintf("goosefs.worker.hostname=127.0.0.%d", i+1),
			"goosefs.worker.data.folder="+own,
			"goosefs.worker.tieredstore.levels=1",
			"goosefs.worker.tieredstore.level0.alias=SSD",
			"goosefs.worker.tieredstore.level0.dirs.path="+filepath.Join(own, "cache"),
			"goosefs.worker.tieredstore.level0.dirs.quota="+localQuota,
		), typed...))
	}
	return l, nil
}

// PlainPath makes a path absolute. It refuses characters with a meaning in properties: a comma separates, and ${ starts a
// reference.
func PlainPath(name, path string) (string, error) {
	abs, err := filepath.Abs(path)
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", name, path, err)
	}
	if strings.ContainsAny(abs, ",\n") || strings.Contains(abs, "${") {
		return "", fmt.Errorf("%s %q: this path must not contain a comma, a line end or ${; choose another folder", name, abs)
	}
	return abs, nil
}

// runLocal runs the cluster until ctx ends, or the master fails.
func runLocal(ctx context.Context, e daemon.Env, l Plan, stdout, stderr io.Writer) error {
	e.Properties, e.Quiet = l.Master, true
	e.Detected = conf.Detected{Origin: "goosefs local", Properties: map[string]string{auth.OwnerOnlyProperty: "true"}}
	return e.Run(ctx, conf.RoleMaster, stderr, func(ctx context.Context, cfg *conf.Conf, log *slog.Logger) (daemon.Service, error) {
		if err := localFolders(cfg); err != nil {
			return daemon.Service{}, err
		}
		if strings.Contains(l.root, "://") {
			if err := probeRoot(ctx, cfg, l.probe, stderr); err != nil {
				return daemon.Service{}, err
			}
		}
		if err := restrictLocal(cfg); err != nil {
			return daemon.Service{}, err
		}
		c, err := Start(ctx, e, l, cfg, log)
		if err != nil {
			return daemon.Service{}, err
		}
		if err := awaitCluster(ctx, cfg, len(c.workers)); err != nil {
			return daemon.Service{}, errors.Join(err, c.Stop())
		}
		return daemon.Service{
			Ready: func() {
				fmt.Fprintf(stdout, "goosefs serves %s, its master on %s; / is %s\nIt runs until Ctrl-C; state and cache are kept in %s\n",
					daemon.Counted(len(c.workers), "worker"), cfg.MasterAddresses()[0], secrets.MaskURI(cfg.String(rootProperty)), cfg.String("goosefs.work.dir"))
				if url := c.Master.Visitors().URL(); url != "" {
					fmt.Fprintln(stdout, "Its console is at", url)
				}
				if c.proxy != nil {
					fmt.Fprintf(stdout, "S3 is served on %s; goosefs accesskey issue %s makes a key\n", c.proxyAt, auth.ProcessUser())
				}
			},
			Ended: c.Master.Failed(),
			Err:   func() error { return errors.Join(c.Master.Err(), c.Stop()) },
			Stop: func() error {
				c.stopProxy() // it would add to what is pending
				drainLocal(cfg, stderr)
				return c.Stop()
			},
			Does:    daemon.Duty{Alive: c.Master.Alive},
			Reload:  c.Master.Reload, // workers have nothing to take over: the command sets their quotas
			Pages:   c.Pages(),
			Console: console.Of(c.Master, e.Build),
		}, nil
	})
}

// Cluster is a master and workers that run in this process.
type Cluster struct {
	Master  *master.Master // nil with local.noMaster
	workers []*worker.Worker
	proxy   *proxy.Proxy // may be nil
	proxyAt net.Addr
	Memory  memory.Shares
	log     *slog.Logger
}

// Start starts the cluster of a plan. cfg is the master's.
func Start(ctx context.Context, e daemon.Env, l Plan, cfg *conf.Conf, log *slog.Logger) (c Cluster, err error) {
	group, err := localGroup(e, l)
	if err != nil {
		return c, err
	}
	c.log, c.Memory = log, daemon.DivideMemory(cfg, group, log)
	if !l.NoMaster {
		if c.Master, err = localMaster(ctx, e, cfg, l.Adjust, log); err != nil {
			return c, err
		}
	}
	if c.workers, err = startWorkers(ctx, e, l.workers, c.Memory.Worker, log); err == nil && l.proxy {
		c.proxy, _, c.proxyAt, err = proxy.Start(ctx, cfg, c.Memory.Proxy, log)
	}
	if err != nil {
		return c, errors.Join(err, c.Stop())
	}
	return c, nil
}

// stopProxy may be called twice.
func (c Cluster) stopProxy() {
	if c.proxy != nil {
		c.proxy.Close()
	}
}

// Stop ends the proxy, the workers and the master, in this order.
func (c Cluster) Stop() error {
	c.stopProxy()
	for _, w := range slices.Backward(c.workers) {
		if err := w.Close(); err != nil {
			c.log.Error("cannot stop a worker cleanly", "err", err)
		}
	}
	if c.Master == nil {
		return nil
	}
	return c.Master.Close()
}

// Pages returns the web pages of all roles together. The cluster must have a master.
func (c Cluster) Pages() daemon.PageService {
	return daemon.PageService{Ready: c.Master.Ready, Leader: c.Master.Leader, Events: c.Master.Events(), Metrics: func(p *metrics.Page) {
		c.Master.Metrics(p)
		if c.proxy != nil {
			c.proxy.Metrics(p)
		}
		for i, w := range c.workers {
			w.Metrics(p.With("worker", strconv.Itoa(i)))
		}
	}}
}

func localMaster(ctx context.Context, e daemon.Env, cfg *conf.Conf, adjust func(*master.Options), log *slog.Logger) (*master.Master, error) {
	o, err := master.FromConf(cfg, e.Version, log)
	if err != nil {
		return nil, err
	}
	if o.Network, err = daemon.ServerNetwork(ctx, cfg, o.Network, pki.Master, log); err != nil {
		return nil, err
	}
	if filepath.Clean(o.KeyFile) == filepath.Join(cfg.String("goosefs.work.dir"), localKey) {
		if err := secrets.CreateKeyFile(o.KeyFile); err != nil {
			return nil, err
		}
	}
	o.Release = e.Build.Name()
	if adjust != nil {
		adjust(&o)
	}
	return master.Start(o)
}

// startWorkers starts a worker for each list of properties. With an error it returns those that run.
func startWorkers(ctx context.Context, e daemon.Env, properties [][]string, share memory.Share, log *slog.Logger) (workers []*worker.Worker, err error) {
	for _, p := range properties {
		w, err := localWorker(ctx, e, p, share, log)
		if err != nil {
			return workers, err
		}
		workers = append(workers, w)
	}
	return workers, nil
}

func localWorker(ctx context.Context, e daemon.Env, properties []string, share memory.Share, log *slog.Logger) (*worker.Worker, error) {
	e.Properties = properties
	cfg, err := e.Load(conf.RoleWorker, io.Discard) // the master's start has printed the warnings
	if err != nil {
		return nil, err
	}
	o, err := worker.FromConf(cfg, log)
	if err != nil {
		return nil, err
	}
	for _, tier := range o.Cache.Tiers {
		for _, d := range tier.Dirs {
			if err := os.MkdirAll(d.Path, 0o755); err != nil {
				return nil, err
			}
		}
	}
	if o.Network, err = daemon.ServerNetwork(ctx, cfg, o.Network, pki.Worker, log); err != nil {
		return nil, err
	}
	o.Memory = int64(share)
	return worker.Start(o)
}

// awaitCluster waits until n workers are registered, and checks the root mount. It returns nil when ctx ends.
func awaitCluster(ctx context.Context, cfg *conf.Conf, n int) error {
	masters, err := Client(cfg)
	if err != nil {
		return err
	}
	defer masters.Close()
	if err := AwaitWorkers(ctx, masters, n); err != nil || ctx.Err() != nil {
		return err
	}
	mounts, err := masters.Mounts(ctx)
	if ctx.Err() != nil {
		return nil
	}
	return errors.Join(err, sameRoot(cfg, mounts))
}

// AwaitWorkers waits until n workers are live. It returns nil when ctx ends.
func AwaitWorkers(ctx context.Context, masters *client.FS, n int) error {
	for end := time.Now().Add(localLimit); ; {
		workers, err := masters.Workers(ctx)
		live := 0
		for _, w := range workers {
			if w.Live {
				live++
			}
		}
		if live >= n || ctx.Err() != nil {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("only %d of %d workers registered within %s: %w", live, n, localLimit, errors.Join(err, context.DeadlineExceeded))
		}
		retry.Sleep(ctx, 20*time.Millisecond)
	}
}

// localRoot returns the value of the root's property for a URI or a folder. A mistyped URI must not become a new folder.
func localRoot(source string) (string, error) {
	switch first, _, _ := strings.Cut(source, "/"); {
	case strings.Contains(source, "://") && strings.Contains(source, "${"):
		return "", fmt.Errorf("%s: a URI must not contain ${", secrets.MaskURI(source))
	case strings.Contains(source, "://"):
		return source, nil
	case strings.Contains(first, ":"):
		if _, err := os.Stat(source); err != nil {
			return "", fmt.Errorf("%s is neither a folder nor a URI, such as s3://bucket/prefix", source)
		}
	}
	return PlainPath("FOLDER", source)
}

// probeRoot checks that a root other than a folder can be read, before a new cluster mounts it for good.
func probeRoot(ctx context.Context, cfg *conf.Conf, probe Probe, warnings io.Writer) error {
	root := cfg.String(rootProperty)
	journal, _ := os.ReadDir(cfg.String("goosefs.master.journal.folder"))
	if _, folder := master.LocalFolder(root); folder || len(journal) > 0 {
		return nil
	}
	o, err := master.FromConf(cfg, "", nil)
	if err != nil {
		return err
	}
	maps.Copy(o.UFSOptions, o.RootOptions)
	return probe(ctx, root, o.UFSOptions, daemon.SayTo(warnings))
}

// localFolders refuses folders that cannot be the root or hold its state, before anything is created. The master creates a
// missing root.
func localFolders(cfg *conf.Conf) error {
	root, ok := master.LocalFolder(cfg.String(rootProperty))
	if !ok {
		return nil
	}
	info, err := os.Stat(root)
	if err == nil && !info.IsDir() {
		err = &fs.PathError{Op: "stat", Path: root, Err: syscall.ENOTDIR}
	}
	if err != nil && !os.IsNotExist(err) {
		return fmt.Errorf("cannot mount %s at /: %w; name a folder", root, err)
	}
	dir := cfg.String("goosefs.work.dir")
	if paths.Within(proc.ResolvePoint(dir), proc.ResolvePoint(root)) {
		return fmt.Errorf("--dir %s is inside of %s, which is mounted at /; choose a folder outside of it", dir, root)
	}
	return nil
}

// sameRoot refuses a --dir that belongs to another root: a cluster mounts its root only once.
func sameRoot(cfg *conf.Conf, mounts []client.MountPoint) error {
	asked, dir := secrets.MaskURI(cfg.String(rootProperty)), cfg.String("goosefs.work.dir")
	for _, m := range mounts {
		if m.Path != "/" || strings.TrimRight(secrets.MaskURI(m.UFS), "/") == strings.TrimRight(asked, "/") {
			continue
		}
		made, local := master.LocalFolder(m.UFS)
		want, wantLocal := master.LocalFolder(asked)
		if local && wantLocal && proc.ResolvePoint(made) == proc.ResolvePoint(want) {
			continue
		}
		return fmt.Errorf("cannot mount %s at /: the cluster in %s has %s there; choose another --dir, or name %s again", asked, dir, m.UFS, m.UFS)
	}
	return nil
}

// restrictLocal gives the state of goosefs local the same users as its ports. All of it has private modes, but the default root.
func restrictLocal(c *conf.Conf) error {
	f := auth.OwnerFolder{Dir: c.String("goosefs.work.dir"), Rest: []string{localKey, localStorage, "journal", "metastore", "logs", "tls"}}
	for i := range localWorkers {
		f.Rest = append(f.Rest, fmt.Sprintf("worker-%d", i))
	}
	if c.String(rootProperty) == filepath.Join(f.Dir, localStorage) {
		f.Readable = []string{localStorage}
	}
	return f.Restrict(c.Bool(auth.OwnerOnlyProperty))
}

// FailingFor is how long changes may fail before the stop of `goosefs local` no longer waits for them.
const FailingFor = 10 * time.Second

// Client returns a client of the local cluster with a configuration.
func Client(cfg *conf.Conf) (*client.FS, error) { return ClientWithin(cfg, 0) }

// ClientWithin is [Client] for one that gives up on the masters after a time; 0 is the default.
func ClientWithin(cfg *conf.Conf, retryFor time.Duration) (*client.FS, error) {
	login, err := auth.LoginOf(cfg)
	if err != nil {
		return nil, err
	}
	n, err := daemon.ClientNetwork(cfg, nil)
	if err != nil {
		return nil, err
	}
	return client.New(client.Config{Masters: cfg.MasterAddresses(), Network: n, Login: login, RetryFor: retryFor})
}

// drainLocal waits until the under file systems have all pending changes, or says what stays. A second signal ends the process.
func drainLocal(cfg *conf.Conf, w io.Writer) {
	say := daemon.SayTo(w)
	masters, err := Client(cfg)
	if err == nil {
		defer masters.Close()
		err = masters.Drain(context.Background(), "/", FailingFor, client.ProgressLines(func(format string, args ...any) {
			say(format+"; press Ctrl-C again to stop now and go on at the next start", args...)
		}))
	}
	if err != nil {
		say("warning: %v; keep %s: the next `goosefs local` goes on with what is pending", err, cfg.String("goosefs.work.dir"))
	}
}

// localGroup returns what shares the memory of a local cluster.
func localGroup(e daemon.Env, l Plan) (memory.Group, error) {
	g := memory.Group{Masters: 1, Workers: len(l.workers), Mounts: l.Mounts}
	if l.NoMaster {
		g.Masters = 0
	}
	if l.proxy {
		g.Proxies = 1
	}
	for _, e.Properties = range l.workers {
		cfg, err := e.Load(conf.RoleWorker, io.Discard)
		if err != nil {
			return g, err
		}
		g.Tiers += daemon.TiersInMemory(cfg, memory.Backs(l.dir))
	}
	return g, nil
}
