// Package roles starts the processes of goosefs: a master, a worker, a mount, or a local cluster (see also package up).
// It reads the configuration, connects the parts, and runs them until the process is told to stop.
package roles

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire/auth"
	"goosefs/roles/certs"
	"goosefs/roles/master"
	"goosefs/roles/proxy"

	"github.com/urfave/cli/v2"
)

// Env holds the settings of the command line that all commands share.
type Env struct {
	Properties []string // -Dkey=value, as typed, and the flags of conf as --name=value
	Version    string   // of GooseFS, as clients see it
	Release    string   // of this program
	Commit     string   // that it was built from; empty: the one that the Go toolchain noted

	detected   conf.Detected // which master of the list this is
	quiet      bool          // goosefs local has chosen the settings, and reports them itself
	supervised bool          // this process belongs to goosefs run: it ignores signals, and commands do not take its cluster for the host's
	held       bool          // this process serves a mount that another one holds, which has printed the warnings about the configuration
}

// Commands returns the commands that run or prepare processes.
func (e Env) Commands() []*cli.Command {
	return append([]*cli.Command{e.mountCommand(), unmountCommand(), e.serveSourceCommand(), e.runCommand(), e.serveRunCommand(), e.localCommand(), e.masterCommand(), e.workerCommand(), e.proxyCommand(), proxy.KeyCommand(e.Open), e.fuseCommand(), e.serveHeldCommand(), e.formatMasterCommand(), e.formatJournalCommand(), e.formatWorkerCommand(),
		e.formatCommandOfBoth(), e.formatMastersCommand(), e.formatWorkersCommand(), e.readJournalCommand(), e.entryPointCommand()}, e.joinCommands()...)
}

// load reads the configuration of a process of the given role, and writes warnings to w.
func (e Env) load(role conf.Role, w io.Writer) (*conf.Conf, error) {
	c, warnings, err := conf.Load(conf.Input{Args: e.Properties, Role: role, Detected: e.detected})
	if e.held {
		w = io.Discard
	}
	for _, warning := range warnings {
		fmt.Fprintln(w, "warning:", warning)
	}
	return c, err
}

// Load reads the configuration that a process of the given role would have.
func (e Env) Load(c *cli.Context, role conf.Role) (*conf.Conf, error) {
	return e.load(role, c.App.ErrWriter)
}

// UFSOptions are the mount options that the configuration has for all under file systems.
func (e Env) UFSOptions(c *cli.Context) (map[string]string, error) {
	cfg, err := e.Load(c, conf.RoleMaster)
	if err != nil {
		return nil, err
	}
	return master.UFSOptions(cfg), nil
}

// Conf reads the configuration of a user's command.
func (e Env) Conf(c *cli.Context) (*conf.Conf, error) {
	cfg, _, err := e.commandConf(c)
	return cfg, err
}

// commandConf reads the configuration of a user's command. If that names no cluster, it adds the one that runs on this host. undecided says
// why none could be chosen, which matters only to a command that needs a cluster.
func (e Env) commandConf(c *cli.Context) (cfg *conf.Conf, undecided, err error) {
	in := conf.Input{Args: e.Properties, Role: conf.RoleUser}
	cfg, warnings, err := conf.Load(in)
	warn(c, warnings)
	if err != nil || cfg.NamesCluster() || cfg.FileIsChosen() || cfg.Set("goosefs.master.rpc.port") {
		return cfg, nil, err
	}
	const key = "cluster" // a command looks once, so that all of its clients agree
	find, ok := c.App.Metadata[key].(func() (conf.Detected, error))
	if !ok {
		find = sync.OnceValues(func() (conf.Detected, error) { return findCluster(cfg) })
		c.App.Metadata[key] = find
	}
	if in.Detected, undecided = find(); undecided == nil && in.Detected.Properties != nil {
		cfg, _, err = conf.Load(in)
	}
	return cfg, undecided, err
}

// warn prints warnings about the command line, once. getConf prints the others, too, and so do the servers, but not every ls.
func warn(c *cli.Context, warnings []conf.Warning) {
	const done = "warned"
	if c.App.Metadata[done] != nil {
		return
	}
	if c.App.Metadata == nil {
		c.App.Metadata = make(map[string]any)
	}
	c.App.Metadata[done] = true
	for _, w := range warnings {
		if w.Source == "command line" || c.Command.Name == "getConf" {
			fmt.Fprintln(c.App.ErrWriter, "warning:", w)
		}
	}
}

// Timeouts of a user's command that looks for the leader. An election takes a second or two. The second timeout applies
// while all masters refuse connections.
const (
	commandTimeout = 10 * time.Second
	refusedTimeout = 3 * time.Second
)

// Open makes a client for a user's command.
func (e Env) Open(c *cli.Context) (*client.FS, error) {
	cfg, undecided, err := e.commandConf(c)
	if err = cmp.Or(err, undecided); err != nil {
		return nil, err
	}
	o, err := clientConfig(cfg, logger(cfg, io.Discard))
	if err != nil {
		return nil, err
	}
	if err := certs.Renew(c.Context, o.Network, o.Masters); err != nil {
		fmt.Fprintln(c.App.ErrWriter, "warning: cannot renew the certificate:", err)
	}
	o.ClusterID = cfg.ClusterID() // only here: mounts and proxies follow a cluster that replaces theirs
	o.RetryFor = min(o.RetryFor, commandTimeout)
	o.RefusedFor = min(o.RetryFor, refusedTimeout)
	return client.New(o)
}

// clientConfig reads the options of a client from the configuration.
func clientConfig(c *conf.Conf, log *slog.Logger) (client.Config, error) {
	n, err := clientNetwork(c, log)
	if err != nil {
		return client.Config{}, err
	}
	login, err := auth.LoginOf(c)
	host := c.String("goosefs.user.hostname")
	if host == "" {
		host, _ = os.Hostname()
	}
	return client.Config{
		Masters: c.MasterAddresses(), Source: c.MastersSource(), Network: n, Host: host, Node: c.Node(), Log: log, Login: login,
		Umask:            uint32(c.Mode("goosefs.security.authorization.permission.umask")),
		ConnectTimeout:   c.Duration("goosefs.network.connect.timeout"),
		RetryFor:         max(1, c.Duration("goosefs.user.rpc.retry.max.duration")), // 0 would be the default
		RetryPause:       c.Duration("goosefs.user.rpc.retry.base.sleep"),
		RetryPauseMax:    c.Duration("goosefs.user.rpc.retry.max.sleep"),
		ReadRetryFor:     max(1, c.Duration("goosefs.user.block.read.retry.max.duration")),
		StreamTimeout:    c.Duration("goosefs.user.streaming.data.timeout"),
		HedgeAfter:       orNone(c.Duration("goosefs.user.streaming.hedge.delay")),
		SlowFactor:       c.Int("goosefs.user.worker.slow.factor"),
		WorkersFor:       c.Duration("goosefs.user.worker.list.refresh.interval"),
		ReadAhead:        orNone(c.Bytes("goosefs.user.streaming.readahead.bytes.max")),
		NoShortCircuit:   !c.Bool("goosefs.user.short.circuit.enabled"),
		NoFill:           !c.Bool("goosefs.user.fill.enabled"),
		NoNear:           !c.Bool("goosefs.user.file.passive.cache.enabled"),
		Reads:            namedReads(c),
		Writes:           chosenWrites(c),
		NoCache:          c.String(readTypeProperty) == client.NoCache.String(),
		DurableCopies:    c.Int("goosefs.user.file.replication.durable"),
		DurableCopiesMin: c.Int("goosefs.user.file.replication.durable.min"),
	}, err
}

const writeTypeProperty = "goosefs.user.file.writetype.default"

// chosenWrites is the write type given on the command line, which takes precedence over those of namespaces; 0 if none is.
func chosenWrites(c *conf.Conf) client.WriteType {
	if !c.FromCommandLine(writeTypeProperty) {
		return 0
	}
	return configuredWrites(c)
}

// configuredWrites is the write type that the user has set in any way; 0 if none is.
func configuredWrites(c *conf.Conf) client.WriteType {
	for kind := client.MustCache; kind <= client.None && c.Set(writeTypeProperty); kind++ {
		if strings.EqualFold(kind.String(), c.String(writeTypeProperty)) {
			return kind
		}
	}
	return 0
}

const readTypeProperty = "goosefs.user.file.readtype.default"

// namedReads is the read policy given on the command line, which takes precedence over those of namespaces; 0 if none is.
func namedReads(c *conf.Conf) client.ReadPolicy {
	switch {
	case !c.FromCommandLine(readTypeProperty):
		return 0
	case c.String(readTypeProperty) == client.NoCache.String():
		return client.NoCache
	}
	return client.Cache
}
