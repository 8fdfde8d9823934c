// Package roles is the command line of goosefs: the table of its commands, the flags that stand for properties, and the help. Each command,
// or family of commands, lies in a folder below. What their processes have in common is in package daemon.
package roles

import (
	"context"
	"io"
	"slices"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/roles/apply"
	"goosefs/roles/bench"
	"goosefs/roles/certs"
	"goosefs/roles/check"
	"goosefs/roles/console"
	"goosefs/roles/csi"
	"goosefs/roles/daemon"
	"goosefs/roles/format"
	"goosefs/roles/join"
	"goosefs/roles/local"
	"goosefs/roles/master"
	"goosefs/roles/mount"
	"goosefs/roles/proxy"
	"goosefs/roles/run"
	"goosefs/roles/shell"
	"goosefs/roles/systemd"
	"goosefs/roles/up"
	"goosefs/roles/worker"
	"goosefs/ufs/s3"
	"goosefs/ufs/scheme"

	"github.com/urfave/cli/v2"
)

// commands returns all commands of the program. Their order is that of the manual page.
func commands(e daemon.Env) []*cli.Command {
	ufsOptions := func(c *cli.Context) (map[string]string, error) { // those that the configuration has for all sources
		cfg, err := e.Load(conf.RoleMaster, c.App.ErrWriter)
		if err != nil {
			return nil, err
		}
		return master.UFSOptions(cfg), nil
	}
	return slices.Concat(
		[]*cli.Command{
			up.Command(e.Version, e.Properties), up.GetCommand(), up.DownCommand(),
			apply.Command(e.Open), apply.CreateCommand(e.Open),
			systemd.Command(e),
			certs.Command(e.Conf), certs.TokenCommand(e.Conf),
			bench.Command(bench.Deps{Open: e.Open, Properties: e.Properties, Version: e.Version}),
			csi.Command(e.Release),
			mount.Command(e), mount.UnmountCommand(), mount.ServeSourceCommand(e),
			run.Command(e), run.ServeCommand(e),
			local.Command(e, mount.ProbeSource),
			master.Command(e, console.Of),
			worker.Command(e),
			proxy.Command(e), proxy.KeyCommand(e.Open),
			mount.FuseCommand(e), mount.ServeHeldCommand(e),
		},
		format.Commands(e),
		[]*cli.Command{master.ReadJournalCommand(e), entryPointCommand(e)},
		join.Commands(e),
		shell.Commands(shell.Deps{
			HostMounts: hostMounts(e), Open: e.Open, Conf: e.Conf, MountOptions: scheme.Help(), WithCredentials: s3.WithOwnCredentials,
			FormatMaster: func(c *cli.Context, w io.Writer) error { return format.Master(c, e, w) },
			Properties:   e.Properties, Version: e.Version, Release: e.Release, Commit: e.Commit, Date: e.Date, Formats: e.Formats,
		}),
		check.Commands(check.Deps{Open: scheme.Open, Options: ufsOptions}),
		shell.ReferenceCommands(),
	)
}

// hostMounts connects the commands of shell to the mounts of goosefs mount.
func hostMounts(env daemon.Env) shell.HostMounts {
	return shell.HostMounts{
		Open: func(dir string) (*client.FS, error) { return mount.OpenFolder(env, dir) },
		Conf: func(dir string) (*conf.Conf, error) { return mount.FolderConf(env, dir) },
		Serve: func(ctx context.Context, source string) (string, func() error, error) {
			return mount.ServeSource(ctx, env, source)
		},
		Job:   func() string { return run.Folder(env) },
		Roots: mount.Roots,
		List: func() (mounts []shell.HostMount, err error) {
			found, err := mount.List()
			for _, m := range found {
				mounts = append(mounts, shell.HostMount(m))
			}
			return mounts, err
		},
		Locate: func(path string) (shell.HostMount, string, error) {
			m, inner, err := mount.Locate(path)
			return shell.HostMount(m), inner, err
		},
	}
}
