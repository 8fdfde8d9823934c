package roles

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"syscall"
	"time"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/host/memory"
	"goosefs/internal/proc"
	"goosefs/internal/wire/auth"
	"goosefs/roles/mount"
	"goosefs/ufs/frozen"

	"github.com/urfave/cli/v2"
)

func (e Env) fuseCommand() *cli.Command {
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
				return exit(e.holdMount(c.Context, driversMount(driver, c.Args().Get(0), c.Args().Get(1), c.StringSlice("o"))))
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
				cfg, err := e.load(conf.RoleFuse, io.Discard) // the mount prints the warnings
				if err != nil {
					return exit(err)
				}
				shown, err := askForSnapshot(c.Context, cfg, c.String("snapshot"), root)
				if err != nil {
					return exit(err)
				}
				if root = shown.root; shown.image != "" && !isHanded(c.Args().First()) {
					special = shown.mount
				}
			}
			return exit(e.runFuse(c.Context, c.Args().Get(0), root, special, c.StringSlice("o")))
		},
	}
}

// masterSilent is how long a mount waits for a master before it logs that it waits.
const masterSilent = 3 * time.Second

// mounter mounts something other than a directory through FUSE.
type mounter func(ctx context.Context, fs *client.FS, mountpoint string, o fuse.Options) (*fuse.Mounted, error)

// runFuse mounts root, or by special if that is not nil.
func (e Env) runFuse(ctx context.Context, mountpoint, root string, special mounter, raw []string) error {
	mountpoint, err := mount.ResolvePoint(mountpoint)
	if err != nil {
		return err
	}
	if err := makeMountPoint(mountpoint); err != nil {
		return err
	}
	if special == nil {
		return e.holdMount(ctx, ownMount(mountpoint, root, raw, nil))
	}
	return e.run(ctx, conf.RoleFuse, os.Stderr, func(ctx context.Context, cfg *conf.Conf, log *slog.Logger) (service, error) {
		return withClient(ctx, cfg, log, func(fs *client.FS) (service, error) {
			fs.Introduce(mountpoint, e.build())
			m, err := special(ctx, fs, mountpoint, mountOptions(cfg, log, root, raw))
			if err != nil {
				return service{}, err
			}
			return e.mountService(fs, m, mountpoint, cfg, log), nil
		})
	})
}

// isHanded reports whether a mount point is the connection that a helper has handed over.
func isHanded(mountpoint string) bool {
	_, is := fuse.Descriptor(mountpoint)
	return is
}

// makeMountPoint makes one that does not exist yet, as charts name them. The mount reports whatever else is wrong with it.
func makeMountPoint(path string) error {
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
func (e Env) mountService(fs *client.FS, m *fuse.Mounted, mountpoint string, cfg *conf.Conf, log *slog.Logger) service {
	budget, _ := mountMemory(cfg)
	memory.SetHeap(min(cfg.Bytes(mountMemoryProperty), wholeMemory(cfg).Heap()))
	spareProcessors()
	stopStats := statsOnSignal(log, m.Stats)
	ended := make(chan struct{})
	serving, over := context.WithCancel(context.Background())
	paceGC(serving, mountGCPercent(budget.Cache))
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
	return service{
		ready: e.logReady(log, "mount", "at", mountpoint, "masters", cfg.MasterAddresses()),
		does:  duty{alive: m.Alive},
		pages: mountPages(fs, m),
		ended: ended,
		err:   wait,
		stop: func() error {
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
	return onSignal(func() { log.Info("statistics", "mount", stats()) }, syscall.SIGUSR1)
}

const (
	spaceProperty = "goosefs.fuse.statfs.source"
)

// mountOptions are the configured options. Those in raw, from the command line, take precedence.
func mountOptions(c *conf.Conf, log *slog.Logger, root string, raw []string) fuse.Options {
	budget, readAhead := mountMemory(c)
	o := fuse.Options{
		OnlyServes: true,
		AllowOther: os.Geteuid() == 0 && !c.Bool(auth.OwnerOnlyProperty), // modes and owners decide who may do what; others than root need a line in /etc/fuse.conf for it
		Root:       root, Log: log, UID: -1, GID: -1, FsName: c.String("goosefs.fuse.fs.name"),
		AttrTimeout:   orNone(c.Duration("goosefs.fuse.attribute.timeout")),
		EntryTimeout:  orNone(c.Duration("goosefs.fuse.entry.timeout")),
		MaxReadAhead:  int(orNone(readAhead)),
		MaxRead:       int(budget.Request),
		MaxBackground: int(budget.Requests),
		Memory:        budget.Cache,
		Passthrough:   max(1, c.Bytes("goosefs.fuse.passthrough.bytes.min")),
		Prefetch:      c.Bool("goosefs.fuse.prefetch.enabled"),
		WithoutLeader: c.Duration("goosefs.leaderless.reads.duration"),
		NoOpen:        c.Bool("goosefs.fuse.no.open.enabled"),
		WriteType:     configuredWrites(c),
		DraftDir:      c.String("goosefs.fuse.drafts.folder"),
		QueueDir:      c.String(queueProperty),
		Space:         c.String(spaceProperty),
		UnmountWait:   orNone(c.Duration("goosefs.fuse.umount.timeout")),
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

// orNone turns 0, which means none in a property, into -1, which means none in an option.
func orNone[T ~int64](v T) T {
	if v == 0 {
		return -1
	}
	return v
}
