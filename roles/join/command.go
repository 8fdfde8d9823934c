// Package join is goosefs join and goosefs leave, which make a host part of a cluster under systemd, and take it out again.
//
//	setup.go        what the flags ask of this host, and the block of the properties file that belongs to join
//	stored.go       the checks against journal, cache and cluster
//	preflight.go    the checks of names, ports and clocks, and why masters that run do not come together
//	files.go        the units, and which of them a change concerns
//	tls.go          the host's certificate, and its mode of TLS
//	mend.go         certificates that a wrong token or list has left, and a master that replaces a dead one
//	restore.go      starting the masters from a backup
//	mount_point.go  mount points, and the processes that were started by hand
//	join.go         the order of all that
//	start.go        starting units, and saying what they wait for
//	leave.go        the reverse
//	pending.go      the pending changes that leave waits for
//
// All checks come before the first change. Every later step can be repeated, so running the command again completes one that was interrupted.
package join

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/roles/daemon"
	"goosefs/roles/master"
	"goosefs/roles/master/offline"
	"goosefs/roles/worker"

	"github.com/urfave/cli/v2"
)

// Places on a host.
const (
	confDir    = "/etc/goosefs"
	unitDir    = "/etc/systemd/system"
	stateDir   = "/var/lib/goosefs"
	sitePath   = confDir + "/" + conf.SiteFile
	tokenPath  = confDir + "/token" // only until the host has its certificate
	recordPath = confDir + "/join.json"
)

// checks are what a command asks of this host and of its roles. Tests replace them.
type checks struct {
	FindSelf func(c *conf.Conf) (name string, err error) // this host's name in the list of masters; empty if it is not there
	Resolves func(host string) bool

	// The checks of a process's start. They change nothing, and the process may be running.
	CheckMaster  func(*conf.Conf) (offline.Journal, error)
	CheckWorker  func(c *conf.Conf, former []string) (abandoned []string, err error) // see [blockcache.Check]
	Ports        func(*conf.Conf, conf.Role) ([]Port, error)
	ExplainStart func(error, conf.Role, *conf.Conf) error
}

// localHost is one run of a command.
type localHost struct {
	checks
	out  io.Writer
	wait time.Duration // for one step
}

func (h *localHost) say(format string, args ...any) { fmt.Fprintf(h.out, format+"\n", args...) }

// Commands returns goosefs join and goosefs leave.
func Commands(e daemon.Env) []*cli.Command {
	action := func(run func(context.Context, *localHost, *cli.Context) error) cli.ActionFunc {
		return func(c *cli.Context) error {
			wait, err := conf.ParseDuration(c.String("wait"))
			if c.Args().Present() || err != nil || wait <= 0 {
				return cli.Exit(fmt.Sprintf("%s takes no arguments, and --wait a duration such as 5min\nUsage: %s", c.Command.Name, c.Command.UsageText), 2)
			}
			ctx, stop := signal.NotifyContext(c.Context, os.Interrupt, syscall.SIGTERM)
			defer stop()
			if err := run(ctx, &localHost{realChecks(e.Version), c.App.Writer, wait}, c); err != nil {
				return cli.Exit(c.Command.Name+": "+err.Error(), 1)
			}
			return nil
		}
	}
	return []*cli.Command{{
		Name:      "join",
		Usage:     "make this host part of a cluster, as systemd services",
		UsageText: "goosefs join --masters HOSTS [--token-file FILE] [--tier MEDIUM:DIR:QUOTA]... [--mount DIR [-o OPTIONS]] [--restore BACKUP] [--dry-run] [-Dkey=value]...",
		Description: "The host is a master if it is in the list, a worker with --tier, and mounts with --mount. Hosts join in any order. The command stores\n" +
			"the setup in " + sitePath + ", creates the user goosefs and the folders, takes over from\n" +
			"foreground processes, and starts the units. If the cluster needs more masters, it says so and ends. A host that is no master needs a token.\n\n" +
			"Run it again to change the setup or to upgrade: it restarts only what has changed. Without flags it keeps the stored setup.\n" +
			"On a new master it removes a dead one that the list leaves out.\n\n" +
			"Examples:\n" +
			"  sudo goosefs join --masters m1,m2,m3 --token-file token --tier HDD:/mnt/disk1:2G --mount /mnt/goosefs -o rw\n" +
			"  sudo ./goosefs join",
		Flags: []cli.Flag{
			&cli.StringSliceFlag{Name: "mount", Usage: "mount the namespace at `DIR`"},
			&cli.StringSliceFlag{Name: "o", Usage: "mount `OPTIONS`, as of goosefs fuse; rw allows writes"},
			&cli.StringFlag{Name: "restore", Usage: "on each master, after all were lost: start the cluster from this `BACKUP`"},
			&cli.StringFlag{Name: "secrets-key", Usage: "with --restore, the `FILE` with the lost masters' key for secrets, or none"},
			&cli.BoolFlag{Name: "dry-run", Usage: "print the files, and change nothing"},
			&cli.StringFlag{Name: "wait", Value: "2min", Usage: "fail if a unit is not ready within this `DURATION`; it keeps trying"},
		},
		Action: action(func(ctx context.Context, h *localHost, c *cli.Context) error {
			if c.IsSet("restore") && c.String("restore") == "" {
				return errors.New("--restore: the value is empty")
			}
			return h.join(ctx, request{
				properties: e.Properties, mounts: c.StringSlice("mount"), options: c.StringSlice("o"), backup: c.String("restore"), key: c.String("secrets-key"),
			}, c.Bool("dry-run"))
		}),
	}, {
		Name:      "leave",
		Usage:     "take this host out of its cluster, and remove its services",
		UsageText: "goosefs leave [--force]",
		Description: "The mount ends, the worker hands over what only it has, and the master leaves the quorum. Cache and journal stay on the disks.\n" +
			"The last master or worker first waits until the sources have all pending changes. The command refuses if they cannot be stored, or if\n" +
			"the other masters would have no majority. The host then serves as before.\n\nExamples:\n  sudo goosefs leave",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "force", Usage: "stop and remove the units in any case, and say what stays unstored; for the cluster this host then counts as failed"},
			&cli.StringFlag{Name: "wait", Value: "5min", Usage: "fail if nothing is handed over or stored for this `DURATION`"},
		},
		Action: action(func(ctx context.Context, h *localHost, c *cli.Context) error { return h.leave(ctx, c.Bool("force")) }),
	}}
}

// claim checks that this process can manage the host's units, and keeps a second join or leave out until release is called.
func claim() (release func(), err error) {
	if os.Geteuid() != 0 {
		return nil, errors.New("this needs root: use sudo")
	}
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return nil, errors.New("systemd does not run on this host: run goosefs master, worker and fuse in the foreground, or under your service manager")
	}
	f, err := os.OpenFile("/run/goosefs-join.lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		f.Close()
		return nil, errors.New("another goosefs join or leave is running on this host")
	}
	return func() { f.Close() }, nil
}

const pollInterval = 100 * time.Millisecond

var errInterrupted = errors.New("interrupted; run the command again to continue")

// pause waits until the next poll.
func pause(ctx context.Context) error {
	if !retry.Sleep(ctx, pollInterval) {
		return errInterrupted
	}
	return nil
}

// realChecks returns the checks of this host.
func realChecks(version string) checks {
	return checks{
		FindSelf: listedName,
		Resolves: func(host string) bool { return len(daemon.LookupHost(host)) > 0 },
		CheckMaster: func(c *conf.Conf) (offline.Journal, error) {
			o, err := master.FromConf(c, version, daemon.Logger(c, io.Discard))
			if err != nil {
				return offline.Journal{}, err
			}
			return master.Check(o)
		},
		CheckWorker: func(c *conf.Conf, former []string) ([]string, error) {
			o, err := worker.FromConf(c, daemon.Logger(c, io.Discard))
			if err != nil {
				return nil, err
			}
			return blockcache.Check(o.Cache, former)
		},
		Ports: portsOf, ExplainStart: daemon.ExplainStart,
	}
}

// openCluster returns a client of the cluster. A nil network is the configured one.
func openCluster(c *conf.Conf, network wire.Network) (*client.FS, error) {
	o, err := daemon.ClientConfig(c, daemon.Logger(c, io.Discard))
	if err != nil {
		return nil, err
	}
	if network != nil {
		o.Network = network
	}
	o.RetryFor, o.RefusedFor = daemon.CommandTimeout, daemon.RefusedTimeout
	return client.New(o)
}

// portsOf returns what a role listens on.
func portsOf(c *conf.Conf, role conf.Role) ([]Port, error) {
	web := daemon.SiteOf(role).Port
	ports := []Port{{Property: web, Address: wire.HostPort("", c.Int(web)), Optional: true}}
	add := func(property, address string, binds ...string) {
		host, port, _ := net.SplitHostPort(address)
		ports = append(ports, Port{Property: property, Address: net.JoinHostPort(cmp.Or(append(binds, host)...), port)})
	}
	switch role {
	case conf.RoleMaster:
		o, err := master.FromConf(c, "", daemon.Logger(c, io.Discard))
		if err != nil {
			return nil, err
		}
		self := o.Masters[slices.IndexFunc(o.Masters, func(m master.Member) bool { // FromConf has found it
			host, _, _ := net.SplitHostPort(m.Journal)
			return host == o.Name
		})]
		add("goosefs.master.rpc.port", self.Address, o.Bind)
		add("goosefs.master.embedded.journal.port", self.Journal, o.JournalBind, o.Bind)
	case conf.RoleWorker:
		const port = "goosefs.worker.rpc.port"
		add(port, wire.HostPort(c.String("goosefs.worker.hostname"), c.Int(port)), c.String("goosefs.worker.bind.host"))
	}
	return ports, nil
}

// listedName returns this host's name in the list of masters, or "" if it is not there.
func listedName(c *conf.Conf) (string, error) {
	detected, err := daemon.DetectMaster(c)
	if errors.Is(err, daemon.ErrNotListed) {
		return "", nil
	}
	if name := detected.Properties[daemon.MasterHostnameProperty]; name != "" || err != nil {
		return name, err
	}
	for _, addr := range c.JournalAddresses() {
		if host, _, _ := net.SplitHostPort(addr); host == c.String(daemon.MasterHostnameProperty) {
			return host, nil
		}
	}
	return "", nil
}
