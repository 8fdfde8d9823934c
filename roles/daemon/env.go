// Package daemon is what all processes of goosefs have in common, whichever role they run.
//
// An [Env] holds the command line's settings. A command loads its configuration and opens its client through it. [Env.Run] is the life of a
// server: it starts a [Service], tells systemd how that is doing, serves its web pages, reloads its configuration, and stops it on a signal.
// The package also secures a process's network and renews its certificate, divides its memory, and lets the commands of a host find the
// cluster that runs there.
package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire/enroll"

	"github.com/urfave/cli/v2"
)

// Build identifies the program that runs.
type Build struct {
	Version string // of GooseFS, as clients see it
	Release string // of this program
	Commit  string // that it was built from; empty: the one that the Go toolchain noted
	Date    string // of the commit
	Formats string // of what it stores, as logs and goosefs version name them
}

// Name names the build: the release and, as semantic versions have it, the commit behind a plus sign.
func (b Build) Name() string {
	commit := strings.TrimSuffix(b.Commit, "-dirty")
	if info, ok := debug.ReadBuildInfo(); ok && commit == "" {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" {
				commit = s.Value
			}
		}
	}
	if commit == "" {
		return b.Release
	}
	return b.Release + "+" + commit[:min(8, len(commit))]
}

// Env holds the settings of the command line that all commands share.
type Env struct {
	Build
	Properties []string // -Dkey=value, as typed, and the flags of conf as --name=value

	Detected   conf.Detected // which master of the list this is
	Quiet      bool          // goosefs local has chosen the settings, and reports them itself
	Supervised bool          // this process belongs to goosefs run: it ignores signals, and commands do not take its cluster for the host's
	Held       bool          // this process serves a mount that another one holds, which has printed the warnings about the configuration
}

// Load reads the configuration of a process of the given role, and writes warnings to w.
func (e Env) Load(role conf.Role, w io.Writer) (*conf.Conf, error) {
	c, warnings, err := conf.Load(conf.Input{Args: e.Properties, Role: role, Detected: e.Detected})
	if e.Held {
		w = io.Discard
	}
	for _, warning := range warnings {
		fmt.Fprintln(w, "warning:", warning)
	}
	return c, err
}

// Conf reads the configuration of a user's command.
func (e Env) Conf(c *cli.Context) (*conf.Conf, error) {
	cfg, _, err := commandConf(c, e)
	return cfg, err
}

// commandConf reads the configuration of a user's command. If that names no cluster, it adds the one that runs on this host. undecided says
// why none could be chosen, which matters only to a command that needs a cluster.
func commandConf(c *cli.Context, e Env) (cfg *conf.Conf, undecided, err error) {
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
	CommandTimeout = 10 * time.Second
	RefusedTimeout = 3 * time.Second
)

// Open makes a client for a user's command.
func (e Env) Open(c *cli.Context) (*client.FS, error) {
	cfg, undecided, err := commandConf(c, e)
	if err = cmp.Or(err, undecided); err != nil {
		return nil, err
	}
	o, err := ClientConfig(cfg, Logger(cfg, io.Discard))
	if err != nil {
		return nil, err
	}
	if err := RenewCertificate(c.Context, o.Network, o.Masters); err != nil {
		fmt.Fprintln(c.App.ErrWriter, "warning: cannot renew the certificate:", err)
	}
	o.ClusterID = cfg.ClusterID() // only here: mounts and proxies follow a cluster that replaces theirs
	o.RetryFor = min(o.RetryFor, CommandTimeout)
	o.RefusedFor = min(o.RetryFor, RefusedTimeout)
	return client.New(o)
}

// NoArguments is the error of a command that takes no arguments and got some. What was meant may be an option.
func NoArguments(c *cli.Context) error {
	if !c.Args().Present() {
		return nil
	}
	return cli.Exit(fmt.Sprintf("%s: unexpected %q; the command takes no arguments", c.Command.Name, c.Args().First()), 2)
}

// Exit makes the exit code 1 of a command that failed.
func Exit(err error) error {
	if err == nil || errors.Is(err, enroll.ErrStopped) {
		return nil
	}
	text := strings.TrimSpace(err.Error())
	if errors.Is(err, fs.ErrPermission) && os.Geteuid() != 0 {
		text += "; run goosefs as root, or as the owner"
	}
	return cli.Exit(text, 1)
}

// SayTo writes each message as a line.
func SayTo(w io.Writer) func(format string, args ...any) {
	return func(format string, args ...any) { fmt.Fprintf(w, format+"\n", args...) }
}

// Counted returns a number with its noun, which gets an s unless the number is 1.
func Counted(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}
