package up

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"goosefs/internal/conf"
	"goosefs/roles/daemon"

	"github.com/urfave/cli/v2"
)

// defaultDir is where a cluster lies unless --dir says otherwise.
const defaultDir = ".goosefs"

// podGrace is how long a pod may take to end before it is killed.
const podGrace = 15 * time.Second

// Command is `goosefs up`. properties are -Dkey=value pairs as typed; all pods get them, before what the manifest says.
func Command(version string, properties []string) *cli.Command {
	return &cli.Command{
		Name:      "up",
		Usage:     "run a whole cluster on this host: masters, workers, and a mount of the dataset",
		UsageText: "goosefs up [-f FILE]... [--secrets DIR] [--dir DIR] [--mount DIR] [--proxy] [--once]",
		Description: "Without -f it starts three masters, three workers and a small sample dataset, served by a web server in the same process.\n" +
			"This needs no network and no configuration. --dir keeps state and cache, so the next `up` starts warm: it does not ask the\n" +
			"source for known files. `goosefs fs loadMetadata -R -F PATH` finds what changed there.\n" +
			"Its ports, mount and folder are only for you and root, unless -Dgoosefs.security.owner.only=false.\n" +
			"The cluster runs until Ctrl-C, which unmounts, waits for pending changes and stops. A second Ctrl-C kills the processes.\n\n" +
			"Examples:\n" +
			"  goosefs up\n" +
			"  goosefs up -f dataset.yaml -f runtime.yaml --dir /srv/goosefs --mount /mnt/hbase\n" +
			"  cat *.yaml | goosefs up -f - --once\n" +
			"  goosefs up -Dgoosefs.logs.level=debug",
		Flags: []cli.Flag{
			&cli.StringSliceFlag{Name: "file", Aliases: []string{"f"}, Usage: "a manifest, a folder of them, or - for stdin: a Dataset, a GooseFSRuntime, and Secrets"},
			&cli.StringFlag{Name: "secrets", Usage: "a folder with the secrets of the manifests' encryptOptions: SECRET/KEY, as Kubernetes mounts them"},
			dirFlag(),
			&cli.StringFlag{Name: "mount", Usage: "the mount point of the dataset (default: DIR/mnt)"},
			&cli.BoolFlag{Name: "proxy", Usage: "serve S3 too, as spec.apiGateway.enabled of the runtime does"},
			&cli.BoolFlag{Name: "once", Usage: "stop after the demonstration; the exit code is 0 if it succeeded"},
			&cli.StringFlag{Name: "read", Usage: "how much of the dataset the demonstration reads, e.g. 500MB; 0 for none (default: all of the sample, 2GB of others)"},
		},
		Action: func(c *cli.Context) error { return runCommand(c, version, properties) },
	}
}

func runCommand(c *cli.Context, version string, properties []string) error {
	if c.Args().Present() {
		return exit(usageError("up: unexpected \"" + c.Args().First() + "\"; manifests are given by -f"))
	}
	o := options{
		Files: c.StringSlice("file"), Secrets: c.String("secrets"), Dir: c.String("dir"), Mount: c.String("mount"), Once: c.Bool("once"), Read: readDefault,
		Proxy: c.Bool("proxy"), Version: version, Properties: properties, Stdin: c.App.Reader, Stdout: c.App.Writer, Stderr: c.App.ErrWriter,
	}
	if text := c.String("read"); text != "" {
		n, err := conf.ParseSize(text)
		if err != nil {
			return exit(usageError("up: --read: " + err.Error()))
		}
		o.Read = n
	}
	signals := make(chan os.Signal, 3)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, noWaitSignal)
	defer signal.Stop(signals)
	o.Signals = signals
	return exit(run(c.Context, o))
}

func dirFlag() cli.Flag {
	return &cli.StringFlag{Name: "dir", Value: defaultDir, Usage: "the folder of the cluster"}
}

// options of run.
type options struct {
	Files      []string
	Secrets    string // a folder with what the manifests' secretKeyRefs mean
	Dir, Mount string
	Once       bool
	Proxy      bool
	Read       int64 // bytes that the demonstration reads; readDefault decides by the dataset
	Version    string
	Properties []string // -Dkey=value
	Stdin      io.Reader
	Stdout     io.Writer // the story
	Stderr     io.Writer // warnings
	Signals    <-chan os.Signal

	seams seams
}

// readDefault reads a sample whole, and so much of another dataset.
const (
	readDefault = -1
	readOthers  = 2 << 30
)

// exit gives an error its exit code; cli prints it.
func exit(err error) error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[serverError](err); ok {
		return cli.Exit(e.Error(), exitFailure)
	}
	return cli.Exit("error: "+err.Error(), exitCode(err))
}

// Exit codes.
const (
	exitFailure     = 1
	exitUsage       = 2
	exitInterrupted = 128 + 2 // as a shell reports SIGINT
)

// errInterrupted is why everything ends after Ctrl-C.
var errInterrupted = errors.New("interrupted")

// usageError is a mistake in what the user typed or wrote: exit code 2.
type usageError string

func (e usageError) Error() string { return string(e) }

// exitCode is the exit code that an error means.
func exitCode(err error) int {
	if _, ok := errors.AsType[usageError](err); ok {
		return exitUsage
	}
	if errors.Is(err, errInterrupted) {
		return exitInterrupted
	}
	return exitFailure
}

// How long `goosefs down` waits: `up` itself takes up to three times its pods' grace.
const downPatience = 90 * time.Second

// killPatience is how long a process may take to end after SIGKILL: on a loaded machine it has to wait for its turn, too.
const killPatience = 20 * time.Second

// DownCommand is `goosefs down`.
func DownCommand() *cli.Command {
	return &cli.Command{
		Name:      "down",
		Usage:     "stop the cluster that `goosefs up` runs in a folder, and unmount it",
		UsageText: "goosefs down [--dir DIR] [--no-wait]",
		Description: "It waits until the under file systems have all pending changes, and refuses if some are parked or keep failing.\n" +
			"State and cache remain, so the next `goosefs up` starts warm. To delete them, remove the folder afterwards.\n\n" +
			"Example:\n  goosefs down --dir /srv/goosefs",
		Flags: []cli.Flag{
			dirFlag(),
			&cli.BoolFlag{Name: "no-wait", Usage: "stop at once; pending changes stay in the folder for the next goosefs up"},
		},
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return exit(usageError(fmt.Sprintf("down: unexpected %q; the folder is given by --dir", c.Args().First())))
			}
			l, err := newLayout(c.String("dir"), "")
			if err != nil {
				return exit(err)
			}
			connect := func(r *Record) (cluster, error) { return dial(r.Masters, r.Hosts, 20*time.Second) }
			if err := beforeDown(c.Context, l, !c.Bool("no-wait"), c.App.Writer, connect); err != nil {
				return exit(err)
			}
			return exit(runDown(l, c.App.Writer, downPatience, podGrace))
		},
	}
}

// runDown ends the cluster of a folder: its `up` does it, or we do when `up` is gone.
func runDown(l layout, out io.Writer, patience, grace time.Duration) error {
	r, err := loadRecord(l.record())
	if err != nil {
		return err
	}
	if r == nil {
		return fmt.Errorf("no cluster in %s; --dir names the folder of one", short(l.Dir))
	}
	if r.Up.alive() {
		fmt.Fprintf(out, "stopping the cluster in %s (pid %d)\n", short(l.Dir), r.Up.PID)
		if err := r.Up.signal(syscall.SIGTERM, false); err != nil {
			return err
		}
		if !r.Up.awaitEnd(patience) {
			return fmt.Errorf("pid %d still stops its pods after %s; see %s", r.Up.PID, patience, short(l.logs()))
		}
		fmt.Fprintln(out, "stopped")
		return nil
	}
	lock, err := acquire(l)
	if err != nil {
		return err
	}
	defer lock.Unlock()
	n, err := sweep(l, r, grace, daemon.SayTo(out))
	if err == nil && n == 0 {
		fmt.Fprintf(out, "no cluster runs in %s\n", short(l.Dir))
	}
	return err
}

// sweep ends what an `up` that is gone left behind: pods and the mount. It returns how many things that were.
func sweep(l layout, r *Record, grace time.Duration, say func(format string, args ...any)) (int, error) {
	n := 0
	for _, role := range []Role{RoleProxy, RoleFuse, RoleWorker, RoleMaster} {
		for _, p := range r.Pods {
			if p.Role != role || !p.Process.alive() {
				continue
			}
			n++
			if err := p.Process.signal(syscall.SIGTERM, true); err != nil {
				return n, err
			}
			if !p.Process.awaitEnd(grace) {
				if err := p.Process.signal(syscall.SIGKILL, true); err != nil {
					return n, err
				}
				if !p.Process.awaitEnd(killPatience) {
					return n, fmt.Errorf("%s (pid %d) does not end after SIGKILL", p.Name, p.Process.PID)
				}
			}
			say("stopped %s (pid %d), left by an earlier `goosefs up`", p.Name, p.Process.PID)
		}
	}
	cleared, err := clearOwnMount(r.Mount)
	if err != nil {
		return n, err
	}
	if cleared {
		n++
		say("unmounted %s", short(r.Mount))
	}
	if n == 0 {
		return 0, nil
	}
	now := time.Now()
	return n, newLedger(l.record(), *r).update(func(r *Record) {
		r.Up, r.Stopped = nil, &now
		for i := range r.Pods {
			r.Pods[i].Status, r.Pods[i].Ready, r.Pods[i].Process = StatusCompleted, false, nil
		}
	})
}
