package roles

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/host/memory"
	"goosefs/internal/pki"
	"goosefs/internal/secrets"
	"goosefs/internal/wire/auth"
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

func (e Env) localCommand() *cli.Command {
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
			l, err := newLocal(c.String("dir"), c.Args().Slice(), c.Int("workers"), e.Properties)
			if err != nil {
				return cli.Exit("local: "+err.Error(), 2)
			}
			l.proxy = c.Bool("proxy")
			return exit(e.runLocal(c.Context, l, c.App.Writer, c.App.ErrWriter))
		},
	}
}

// local is the plan of `goosefs local`: the properties of its master and workers.
type local struct {
	dir, root string
	master    []string // -Dkey=value
	workers   [][]string
	proxy     bool                  // it has the master's properties
	noMaster  bool                  // another host of the job has the master
	mounts    int                   // child processes that share its memory
	adjust    func(*master.Options) // sets what properties cannot say; may be nil
}

// newLocal makes the plan from the command line. It changes nothing.
func newLocal(dir string, folders []string, workers int, typed []string) (local, error) {
	if len(folders) > 1 {
		return local{}, fmt.Errorf("unexpected %q; one source is the root", folders[1])
	}
	if workers < 1 || workers > localWorkers {
		return local{}, fmt.Errorf("--workers %d: write a number from 1 to %d", workers, localWorkers)
	}
	l := local{}
	var err error
	if l.dir, err = plainPath("--dir", dir); err != nil {
		return local{}, err
	}
	l.root = filepath.Join(l.dir, localStorage)
	if len(folders) == 1 {
		if l.root, err = localRoot(folders[0]); err != nil {
			return local{}, err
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
	l.master = slices.Concat(common, []string{"goosefs.master.secrets.key.file=${goosefs.work.dir}/" + localKey}, typed)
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

// plainPath makes a path absolute. It refuses characters with a meaning in properties: a comma separates, and ${ starts a
// reference.
func plainPath(name, path string) (string, error) {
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
func (e Env) runLocal(ctx context.Context, l local, stdout, stderr io.Writer) error {
	e.Properties, e.quiet = l.master, true
	e.detected = conf.Detected{Origin: "goosefs local", Properties: map[string]string{auth.OwnerOnlyProperty: "true"}}
	return e.run(ctx, conf.RoleMaster, stderr, func(ctx context.Context, cfg *conf.Conf, log *slog.Logger) (service, error) {
		if err := localFolders(cfg); err != nil {
			return service{}, err
		}
		if strings.Contains(l.root, "://") {
			if err := probeRoot(ctx, cfg, stderr); err != nil {
				return service{}, err
			}
		}
		if err := restrictLocal(cfg); err != nil {
			return service{}, err
		}
		c, err := e.startLocal(ctx, l, cfg, log)
		if err != nil {
			return service{}, err
		}
		if err := awaitCluster(ctx, cfg, len(c.workers)); err != nil {
			return service{}, errors.Join(err, c.stop())
		}
		return service{
			ready: func() {
				fmt.Fprintf(stdout, "goosefs serves %s, its master on %s; / is %s\nIt runs until Ctrl-C; state and cache are kept in %s\n",
					counted(len(c.workers), "worker"), cfg.MasterAddresses()[0], secrets.MaskURI(cfg.String(rootProperty)), cfg.String("goosefs.work.dir"))
				if url := c.master.Visitors().URL(); url != "" {
					fmt.Fprintln(stdout, "Its console is at", url)
				}
				if c.proxy != nil {
					fmt.Fprintf(stdout, "S3 is served on %s; goosefs accesskey issue %s makes a key\n", c.proxyAt, auth.ProcessUser())
				}
			},
			ended: c.master.Failed(),
			err:   func() error { return errors.Join(c.master.Err(), c.stop()) },
			stop: func() error {
				c.stopProxy() // it would add to what is pending
				drainLocal(cfg, stderr)
				return c.stop()
			},
			does:   duty{alive: c.master.Alive},
			reload: c.master.Reload, // workers have nothing to take over: the command sets their quotas
			pages:  c.pages(),
			master: c.master,
		}, nil
	})
}

// localCluster is a master and workers that run in this process.
type localCluster struct {
	master  *master.Master // nil with local.noMaster
	workers []*worker.Worker
	proxy   *proxy.Proxy // may be nil
	proxyAt net.Addr
	memory  memory.Shares
	log     *slog.Logger
}

// startLocal starts the cluster of a plan. cfg is the master's.
func (e Env) startLocal(ctx context.Context, l local, cfg *conf.Conf, log *slog.Logger) (c localCluster, err error) {
	group, err := e.localGroup(l)
	if err != nil {
		return c, err
	}
	c.log, c.memory = log, divideMemory(cfg, group, log)
	if !l.noMaster {
		if c.master, err = e.localMaster(ctx, cfg, l.adjust, log); err != nil {
			return c, err
		}
	}
	if c.workers, err = e.localWorkers(ctx, l.workers, c.memory.Worker, log); err == nil && l.proxy {
		c.proxy, _, c.proxyAt, err = startProxy(ctx, cfg, c.memory.Proxy, log)
	}
	if err != nil {
		return c, errors.Join(err, c.stop())
	}
	return c, nil
}

// stopProxy may be called twice.
func (c localCluster) stopProxy() {
	if c.proxy != nil {
		c.proxy.Close()
	}
}

func (c localCluster) stop() error {
	c.stopProxy()
	for _, w := range slices.Backward(c.workers) {
		if err := w.Close(); err != nil {
			c.log.Error("cannot stop a worker cleanly", "err", err)
		}
	}
	if c.master == nil {
		return nil
	}
	return c.master.Close()
}

func (c localCluster) pages() daemon.PageService {
	return daemon.PageService{Ready: c.master.Ready, Leader: c.master.Leader, Metrics: func(p *metrics.Page) {
		c.master.Metrics(p)
		if c.proxy != nil {
			c.proxy.Metrics(p)
		}
		for i, w := range c.workers {
			w.Metrics(p.With("worker", strconv.Itoa(i)))
		}
	}}
}

func (e Env) localMaster(ctx context.Context, cfg *conf.Conf, adjust func(*master.Options), log *slog.Logger) (*master.Master, error) {
	o, err := master.FromConf(cfg, e.Version, log)
	if err != nil {
		return nil, err
	}
	if o.Network, err = serverNetwork(ctx, cfg, o.Network, pki.Master, log); err != nil {
		return nil, err
	}
	if filepath.Clean(o.KeyFile) == filepath.Join(cfg.String("goosefs.work.dir"), localKey) {
		if err := secrets.CreateKeyFile(o.KeyFile); err != nil {
			return nil, err
		}
	}
	o.Release = e.build()
	if adjust != nil {
		adjust(&o)
	}
	return master.Start(o)
}

// localWorkers starts a worker for each list of properties. With an error it returns those that run.
func (e Env) localWorkers(ctx context.Context, properties [][]string, share memory.Share, log *slog.Logger) (workers []*worker.Worker, err error) {
	for _, p := range properties {
		w, err := e.localWorker(ctx, p, share, log)
		if err != nil {
			return workers, err
		}
		workers = append(workers, w)
	}
	return workers, nil
}

func (e Env) localWorker(ctx context.Context, properties []string, share memory.Share, log *slog.Logger) (*worker.Worker, error) {
	e.Properties = properties
	cfg, err := e.load(conf.RoleWorker, io.Discard) // the master's start has printed the warnings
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
	if o.Network, err = serverNetwork(ctx, cfg, o.Network, pki.Worker, log); err != nil {
		return nil, err
	}
	o.Memory = int64(share)
	return worker.Start(o)
}

// awaitCluster waits until n workers are registered, and checks the root mount. It returns nil when ctx ends.
func awaitCluster(ctx context.Context, cfg *conf.Conf, n int) error {
	masters, err := localClient(cfg)
	if err != nil {
		return err
	}
	defer masters.Close()
	if err := awaitWorkers(ctx, masters, n); err != nil || ctx.Err() != nil {
		return err
	}
	mounts, err := masters.Mounts(ctx)
	if ctx.Err() != nil {
		return nil
	}
	return errors.Join(err, sameRoot(cfg, mounts))
}

func awaitWorkers(ctx context.Context, masters *client.FS, n int) error {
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
		select {
		case <-ctx.Done():
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func counted(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}
