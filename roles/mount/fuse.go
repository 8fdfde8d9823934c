package mount

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"time"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/client/activity"
	"goosefs/internal/conf"
	"goosefs/internal/host/memory"
	"goosefs/internal/proc"
	"goosefs/internal/rights"
	"goosefs/internal/wire/auth"
	"goosefs/roles/daemon"
	"goosefs/roles/daemon/metrics"
	"goosefs/ufs/frozen"
	"goosefs/ufs/scheme"

	"github.com/urfave/cli/v2"
)

// FuseCommand is goosefs fuse.
func FuseCommand(e daemon.Env) *cli.Command {
	return &cli.Command{
		Name:      "fuse",
		Usage:     "mount the namespace, or a part of it, and serve it in the foreground",
		UsageText: "goosefs fuse [-o OPTIONS] [--snapshot NAME] [--frozen NAME] MOUNTPOINT [PATH]",
		Description: "The mount is read-only, unless the option rw is given. PATH is / unless given. Options are those of other FUSE file systems: allow_other (the default\n" +
			"for root; no_allow_other keeps a mount to root), acl (also obey access control lists that grant),\n" +
			"uid=, gid=,\n" +
			"umask=, attr_timeout=, entry_timeout=, negative_timeout=, direct_io, no_open, max_readahead=, nonempty, xattr.\n\n" +
			"With -o rw,lazy_sync a change returns before a disk has it, as on a local file system. fsync, locks and unmounting wait for\n" +
			"all earlier changes. If the host is lost, so are the newest changes.\n\n" +
			"The MOUNTPOINT /dev/fd/N is the connection of a mount that a helper such as Apptainer has made. It needs no rights.\n\n" +
			"On SIGTERM it releases the mount point at once. Open files stay readable until they are closed, for up to\n" +
			"goosefs.fuse.umount.timeout; a second signal ends it at once.\n\n" +
			"On SIGUSR1 it logs statistics, such as the number of opened files and how many of them are read directly from a worker's disk\n" +
			"or by the kernel. With -o xattr, getfattr -n user.goosefs.read FILE shows how a file is read, and why not directly.\n\n" +
			"Examples:\n" +
			"  goosefs fuse --masters m1,m2,m3 /mnt/goosefs\n" +
			"  goosefs fuse -o allow_other,ro /mnt/hbase /hbase\n" +
			"  goosefs fuse --snapshot v3 /mnt/v3\n" +
			"  goosefs fuse --frozen train /mnt/train",
		Flags: []cli.Flag{
			&cli.StringSliceFlag{Name: "o", Usage: "mount options, separated by commas"},
			&cli.BoolFlag{Name: "f", Hidden: true}, // helpers add it for libfuse: stay in the foreground
			&cli.StringFlag{Name: "driver", Usage: "serve the mount NAMESPACE/NAME, given for MOUNTPOINT, of the goosefs csi that has its mounts in `FOLDER`; needs no rights"},
			&cli.StringFlag{Name: "snapshot", Usage: "mount the snapshot `NAME`, or its part PATH; from its image, if it has one and this host can mount that"},
			&cli.StringFlag{Name: "frozen", Usage: "mount the frozen state `NAME`, see goosefs fs freeze; needs root and Linux 6.12. Otherwise the directory that it is of is mounted as usual"},
		},
		Action: func(c *cli.Context) error {
			if c.NArg() < 1 || c.NArg() > 2 {
				return cli.Exit("usage: goosefs fuse [-o OPTIONS] [--snapshot NAME] [--frozen NAME] MOUNTPOINT [PATH]", 2)
			}
			state := c.String("frozen")
			if c.IsSet("snapshot") && (c.IsSet("frozen") || c.IsSet("driver")) {
				return cli.Exit("goosefs fuse: --snapshot cannot be combined with --frozen or --driver", 2)
			}
			if driver := c.String("driver"); driver != "" {
				return daemon.Exit(holdMount(c.Context, e, driversMount(driver, c.Args().Get(0), c.Args().Get(1), c.StringSlice("o"))))
			}
			if state != "" && isHanded(c.Args().First()) {
				return cli.Exit("goosefs fuse: --frozen needs a directory as its mount point", 2)
			}
			if state != "" && c.NArg() > 1 {
				return cli.Exit("goosefs fuse: --frozen takes no PATH: the state has one", 2)
			}
			root, special := c.Args().Get(1), mounter(nil)
			if state != "" {
				special = func(ctx context.Context, fs *client.FS, mountpoint string, o fuse.Options) (*fuse.Mounted, error) {
					return mountTree(ctx, fs, mountpoint, state, o)
				}
			}
			if c.IsSet("snapshot") {
				cfg, err := e.Load(conf.RoleFuse, io.Discard) // the mount prints the warnings
				if err != nil {
					return daemon.Exit(err)
				}
				shown, err := askForSnapshot(c.Context, cfg, c.String("snapshot"), root)
				if err != nil {
					return daemon.Exit(err)
				}
				if root = shown.root; shown.image != "" && !isHanded(c.Args().First()) {
					special = shown.mount
				}
			}
			return daemon.Exit(runFuse(c.Context, e, c.Args().Get(0), root, special, c.StringSlice("o")))
		},
	}
}

// masterSilent is how long a mount waits for a master before it logs that it waits.
const masterSilent = 3 * time.Second

// mounter mounts something other than a directory through FUSE.
type mounter func(ctx context.Context, fs *client.FS, mountpoint string, o fuse.Options) (*fuse.Mounted, error)

// runFuse mounts root, or by special if that is not nil.
func runFuse(ctx context.Context, e daemon.Env, mountpoint, root string, special mounter, raw []string) error {
	mountpoint, err := ResolvePoint(mountpoint)
	if err != nil {
		return err
	}
	if err := MakeMountPoint(mountpoint); err != nil {
		return err
	}
	if special == nil {
		return holdMount(ctx, e, ownMount(mountpoint, root, raw, nil))
	}
	return e.Run(ctx, conf.RoleFuse, os.Stderr, func(ctx context.Context, cfg *conf.Conf, log *slog.Logger) (daemon.Service, error) {
		return withClient(ctx, cfg, log, func(fs *client.FS) (daemon.Service, error) {
			fs.Introduce(mountpoint, e.Build.Name())
			m, err := special(ctx, fs, mountpoint, mountOptions(cfg, log, root, raw))
			if err != nil {
				return daemon.Service{}, err
			}
			return mountService(e, fs, m, mountpoint, cfg, log), nil
		})
	})
}

// isHanded reports whether a mount point is the connection that a helper has handed over.
func isHanded(mountpoint string) bool {
	_, is := fuse.Descriptor(mountpoint)
	return is
}

// MakeMountPoint makes one that does not exist yet, as charts name them. The mount reports whatever else is wrong with it.
func MakeMountPoint(path string) error {
	// A mount that is there already may wait for this process to go on with it. To look at it would be to wait, too.
	if _, mounted, _ := proc.MountAt(path); mounted || isHanded(path) {
		return nil
	}
	if _, err := os.Lstat(path); !os.IsNotExist(err) {
		return nil
	}
	return os.MkdirAll(path, 0o755)
}

// mountTree mounts the frozen state of a name, if this host can do that, and otherwise a directory.
func mountTree(ctx context.Context, fs *client.FS, mountpoint, state string, o fuse.Options) (*fuse.Mounted, error) {
	mounts, err := fs.Mounts(ctx)
	if err != nil {
		return nil, err
	}
	at := frozen.Dir + "/" + state
	i := slices.IndexFunc(mounts, func(m client.MountPoint) bool { return m.Path == at })
	if i < 0 {
		return nil, fmt.Errorf("there is no frozen state %s: goosefs fs freeze lists those that there are", state)
	}
	o.Root = at
	m, err := fuse.MountFrozen(ctx, fuse.FromClient(fs), mountpoint, o)
	if reason, cannot := errors.AsType[*fuse.NoImageError](err); cannot {
		o.Root = frozen.Tree(mounts[i].UFS)
		o.Log.Warn("mounting the directory as it is now, because its frozen state cannot be mounted", "path", o.Root, "reason", reason)
		return fuse.Mount(ctx, fuse.FromClient(fs), mountpoint, o)
	}
	return m, err
}

// mountService is a mount that serves. It ends by itself when somebody else unmounts it.
func mountService(e daemon.Env, fs *client.FS, m *fuse.Mounted, mountpoint string, cfg *conf.Conf, log *slog.Logger) daemon.Service {
	budget, _ := mountMemory(cfg)
	memory.SetHeap(min(cfg.Bytes(mountMemoryProperty), daemon.WholeMemory(cfg).Heap()))
	spareProcessors()
	stopStats := statsOnSignal(log, m.Stats)
	ended := make(chan struct{})
	serving, over := context.WithCancel(context.Background())
	daemon.PaceGC(serving, daemon.MountGCPercent(budget.Cache))
	go serveActivity(serving, fs, m)
	reported := make(chan struct{})
	go func() {
		defer close(reported)
		fs.ReportLocalReads(serving)
	}()
	var err error
	go func() {
		defer close(ended)
		err = m.Wait()
		stopStats()
		over()
		<-reported
		fs.Close()
	}()
	wait := func() error { <-ended; return err }
	return daemon.Service{
		Ready: daemon.LogReady(e, log, "mount", "at", mountpoint, "masters", cfg.MasterAddresses()),
		Does:  daemon.Duty{Alive: m.Alive},
		Pages: mountPages(fs, m),
		Ended: ended,
		Err:   wait,
		Stop: func() error {
			if err := m.Unmount(context.Background()); err != nil {
				log.Error("cannot unmount", "at", mountpoint, "err", err)
			}
			return wait()
		},
	}
}

// spareProcessors lets more goroutines run at once on a small host. Up to three threads of a mount wait in the kernel for requests, and
// each keeps one of Go's processors until the runtime takes it back: answers that are ready would wait for that.
func spareProcessors() {
	const least = 6
	if os.Getenv("GOMAXPROCS") == "" && runtime.GOMAXPROCS(0) < least {
		runtime.GOMAXPROCS(least)
	}
}

// statsOnSignal logs the statistics of a mount whenever the process gets SIGUSR1, until stop is called.
func statsOnSignal(log *slog.Logger, stats func() fuse.Stats) (stop func()) {
	return daemon.OnSignal(func() { log.Info("statistics", "mount", stats()) }, syscall.SIGUSR1)
}

const (
	mountMemoryProperty = "goosefs.fuse.memory.bytes.max"
	readAheadProperty   = "goosefs.fuse.readahead.bytes"
	spaceProperty       = "goosefs.fuse.statfs.source"
)

// mountOptions are the configured options. Those in raw, from the command line, take precedence.
func mountOptions(c *conf.Conf, log *slog.Logger, root string, raw []string) fuse.Options {
	budget, readAhead := mountMemory(c)
	o := fuse.Options{
		OnlyServes: true,
		AllowOther: os.Geteuid() == 0 && !c.Bool(auth.OwnerOnlyProperty), // modes and owners decide who may do what; others than root need a line in /etc/fuse.conf for it
		Root:       root, Log: log, UID: -1, GID: -1, FsName: c.String("goosefs.fuse.fs.name"),
		AttrTimeout:   daemon.OrNone(c.Duration("goosefs.fuse.attribute.timeout")),
		EntryTimeout:  daemon.OrNone(c.Duration("goosefs.fuse.entry.timeout")),
		MaxReadAhead:  int(daemon.OrNone(readAhead)),
		MaxRead:       int(budget.Request),
		MaxBackground: int(budget.Requests),
		Memory:        budget.Cache,
		Passthrough:   max(1, c.Bytes("goosefs.fuse.passthrough.bytes.min")),
		Prefetch:      c.Bool("goosefs.fuse.prefetch.enabled"),
		WithoutLeader: c.Duration("goosefs.leaderless.reads.duration"),
		NoOpen:        c.Bool("goosefs.fuse.no.open.enabled"),
		WriteType:     daemon.ConfiguredWrites(c),
		DraftDir:      c.String("goosefs.fuse.drafts.folder"),
		QueueDir:      c.String(queueProperty),
		Space:         c.String(spaceProperty),
		UnmountWait:   daemon.OrNone(c.Duration("goosefs.fuse.umount.timeout")),
	}
	if os.Geteuid() == 0 && sharesHostWithMasters(c) {
		o.ShowSource = asOnHost
	}
	if !c.Bool("goosefs.fuse.passthrough.enabled") {
		o.Passthrough = -1
	}
	if options := c.String("goosefs.fuse.mount.options"); options != "" {
		o.Raw = append(o.Raw, options)
	}
	o.Raw = append(o.Raw, raw...)
	return o
}

// mountMemory returns the budget of a mount, with what the properties override.
func mountMemory(c *conf.Conf) (budget memory.Mount, kernelReadAhead int64) {
	budget = daemon.WholeMemory(c).Mount()
	if c.Set(mountMemoryProperty) {
		budget.Cache = c.Bytes(mountMemoryProperty)
	}
	if c.Set(readAheadProperty) {
		return budget, c.Bytes(readAheadProperty)
	}
	return budget, budget.Request
}

// sharesHostWithMasters says whether a mount is to keep other users from the local folders that they cannot reach on this host. With
// masters elsewhere, a path of theirs may mean anything here, even this mount. goosefs mount lets others in only if it is told to.
func sharesHostWithMasters(c *conf.Conf) bool {
	own, _ := os.Hostname()
	elsewhere := func(address string) bool {
		host, _, _ := net.SplitHostPort(address)
		host = cmp.Or(c.HostTable()[host], host)
		return host != own && host != "localhost" && !net.ParseIP(host).IsLoopback()
	}
	return c.Bool("goosefs.security.authentication.kernel.enabled") && c.String(daemon.SocketsProperty) == "" && !slices.ContainsFunc(c.MasterAddresses(), elsewhere)
}

// asOnHost shows the mount point of a local folder that not everybody can reach with the rights that users have on the host.
func asOnHost(info client.Info) client.Info {
	folder := scheme.Folder(info.UFSPath)
	if folder == "" {
		return info
	}
	folder, err := filepath.EvalSymlinks(folder)
	if err != nil { // the masters have it in a container
		return info
	}
	found, err := os.Stat(folder)
	if err != nil {
		return info
	}
	mode, owner := rights.HostBehind(folder, found, func(string) bool { return false })
	if mode&0o055 == 0o055 {
		return info
	}
	of := found.Sys().(*syscall.Stat_t)
	info.Mode, info.Owner, info.Group = info.Mode&^0o777|uint32(mode.Perm()), "0", strconv.Itoa(int(of.Gid))
	if owner {
		info.Owner = strconv.Itoa(int(of.Uid))
	}
	return info
}

// mountPages are the web pages of a mount.
func mountPages(fs *client.FS, m *fuse.Mounted) daemon.PageService {
	return daemon.PageService{
		Ready: func(ctx context.Context) error { _, err := fs.Leader(ctx); return err },
		Leader: func(ctx context.Context) string {
			c, _ := fs.Cluster(ctx)
			return c.Leader
		},
		Metrics: func(p *metrics.Page) {
			for operation, took := range m.Latencies() {
				p.Histogram("goosefs_fuse_duration_seconds", "Time that an answer to the kernel took.", took, "operation", operation)
			}
			mountMetrics(p, m.Stats())
		},
	}
}

func mountMetrics(p *metrics.Page, s fuse.Stats) {
	p.Gauge("goosefs_fuse_open_files", "Files that are open.", float64(s.Open))
	p.Gauge("goosefs_fuse_watching", "Whether the leading master tells this mount of changes.", metrics.Truth(s.Watched))
	p.Counter("goosefs_fuse_read_bytes_total", "Bytes that programs read through the mount. What the kernel reads itself, or had cached, is not among them.", float64(s.Bytes))
	p.Counter("goosefs_fuse_failures_total", "Requests that failed, but for files that do not exist or have changed.", float64(s.Failed))
	p.Counter("goosefs_fuse_direct_opens_total", "Opens of files that are read from the disk of a worker on the same host.", float64(s.Direct))
	p.Counter("goosefs_fuse_passthrough_opens_total", "Opens of files that the kernel itself reads from that disk.", float64(s.Passed))
	p.Counter("goosefs_fuse_streamed_opens_total", "Opens of files that are read from a worker's stream.", float64(s.Streams))
	p.Counter("goosefs_fuse_invalidated_paths_total", "Paths that masters told the mount to forget.", float64(s.Forgotten))
	p.Counter("goosefs_fuse_prefetched_files_total", "Files that were loaded before a program opened them, and whether one did.", float64(s.Used), "used", "true")
	p.Counter("goosefs_fuse_prefetched_files_total", "Files that were loaded before a program opened them, and whether one did.", float64(s.Vain), "used", "false")
}

// serveActivity answers goosefs top and goosefs trace until ctx ends.
func serveActivity(ctx context.Context, fs *client.FS, m *fuse.Mounted) {
	hub, device := m.Activity()
	if device == "" {
		return
	}
	activity.Serve(ctx, device, hub, func(ctx context.Context) activity.State {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		stats := m.Stats()
		state := activity.State{Passed: stats.Passed, Open: stats.Open}
		workers, err := fs.Workers(ctx)
		for _, w := range workers {
			if state.Fetched, state.Evicted = state.Fetched+w.FromUFS, state.Evicted+w.Evicted; w.Live {
				state.Fetches += w.Fetches
			}
		}
		var backlog client.Backlog
		if err == nil {
			backlog, err = fs.Backlog(ctx, "/", 0)
		}
		if state.Pending, state.PendingBytes = backlog.Total().Changes, backlog.Total().Bytes; err != nil {
			state.Problem = activity.Text(err.Error())
		}
		return state
	})
}
