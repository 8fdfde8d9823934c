package mount

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"goosefs/internal/proc"
	"goosefs/roles/daemon"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"
)

const mountUsage = "goosefs mount SOURCE MOUNTPOINT [--cache DIR] [--size SIZE] [--refresh TIME] [--write-through] [-o OPTIONS] [--foreground]"

// Command is goosefs mount.
func Command(e daemon.Env) *cli.Command {
	return &cli.Command{
		Name:      "mount",
		Usage:     "mount a bucket or any other source, with a cache on this host's disk",
		UsageText: mountUsage,
		Description: "It needs no cluster, no configuration and no root, and returns when the mount is ready. SOURCE is any URI that goosefs fs mount\n" +
			"takes; credentials come from the usual places, such as the AWS_* variables. goosefs://[MASTERS]/PATH is a directory of a cluster.\n\n" +
			"The mount is read-only, unless -o rw is given, and only you can use it, unless --allow-other is. Changes in the source show within\n" +
			"a minute. The cache stays for the next start, and so do pending changes if the mount is killed. goosefs umount waits for them.\n\n" +
			"The MOUNTPOINT /dev/fd/N is the connection of a mount that a helper such as Apptainer has made.\n\n" +
			"A change is on this host's disk when its call returns, and a new file when it is closed. -o rw,lazy_sync is faster: fsync, locks\n" +
			"and unmounting wait for the disk, and a power cut loses the newest changes.\n\n" +
			"OPTIONS are separated by commas: those of goosefs fuse; those of the source, which goosefs fs mount --help lists; properties; and\n" +
			"the flags as /etc/fstab needs them, such as cache=, size=, endpoint= and write_through. The type there is goosefs.\n\n" +
			"Examples:\n" +
			"  goosefs mount s3://bucket/prefix /mnt/data\n" +
			"  goosefs mount s3://bucket/results ~/results --cache /nvme/cache --size 100G -o rw\n" +
			"  goosefs mount s3://bucket /mnt/data --endpoint-url http://127.0.0.1:9000\n" +
			"  goosefs mount goosefs://m1:9200,m2:9200,m3:9200/hbase /mnt/hbase",
		Flags: mountFlags(),
		Action: func(c *cli.Context) error {
			if c.NArg() != 2 {
				return cli.Exit("usage: "+mountUsage+"\nThe mounts of a cluster's namespace are those of goosefs fs mount.", 2)
			}
			options, err := OptionLists(c)
			var r Request
			if err == nil {
				r, err = Parse(c.Args().Get(0), c.Args().Get(1), options, e.Properties, c.Bool("sloppy"))
			}
			if err == nil {
				r, err = r.Absolute()
			}
			switch {
			case errors.As(err, new(*NoFolderError)):
				return mountExit(err)
			case err != nil:
				return cli.Exit("goosefs mount: "+err.Error(), 2)
			case c.Bool("fake"):
				return nil
			case c.Bool("foreground"):
				return mountExit(runMount(c.Context, e, r, c.App.ErrWriter, nil))
			}
			return mountExit(Start(r, c.App.ErrWriter))
		},
	}
}

// ServeSourceCommand is what goosefs mount starts in the background.
func ServeSourceCommand(e daemon.Env) *cli.Command {
	return &cli.Command{
		Name: ServeCommand, Hidden: true, Usage: "serve a mount that goosefs mount has started",
		Description: "goosefs mount runs this by itself.\n\nExamples:\n  goosefs serve-source s3://bucket /mnt/data",
		Action: func(c *cli.Context) error {
			r, starter, err := Started()
			if err != nil {
				return cli.Exit(err.Error(), 2)
			}
			user := io.MultiWriter(starter, os.Stderr)
			if err := runMount(c.Context, e, r, user, starter); err != nil {
				fmt.Fprintln(user, mountExit(err))
				return cli.Exit("", 1)
			}
			return nil
		},
	}
}

// UnmountCommand is goosefs umount.
func UnmountCommand() *cli.Command {
	return &cli.Command{
		Name: "umount", Aliases: []string{"unmount"},
		Usage:     "unmount, and wait until the source has all that was written",
		UsageText: "goosefs umount [--lazy] MOUNTPOINT",
		Description: "It shows what is left to send, and exits with 1 if changes stay pending: the next mount of the source goes on with them.\n" +
			"Ctrl-C ends only the waiting. The pending changes of a cluster are not waited for, because the cluster has them.\n\n" +
			"Examples:\n  goosefs umount /mnt/data",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "lazy", Aliases: []string{"l"}, DisableDefaultText: true, Usage: "free the mount point although files are open, and do not wait"},
			&cli.BoolFlag{Name: "force", DisableDefaultText: true, Usage: "fail the calls that wait for the mount first; only for root"},
		},
		Action: func(c *cli.Context) error {
			if c.NArg() != 1 {
				return cli.Exit("usage: "+c.Command.UsageText, 2)
			}
			point, err := filepath.Abs(c.Args().First())
			if err != nil {
				return mountExit(err)
			}
			flags := 0
			for name, flag := range map[string]int{"lazy": unix.MNT_DETACH, "force": unix.MNT_FORCE} {
				if c.Bool(name) {
					flags |= flag
				}
			}
			ctx, _, end := daemon.StopSignals(c.Context)
			defer end()
			say := daemon.SayTo(c.App.ErrWriter)
			flush := func(dir string) error { return flushSource(ctx, dir, say) }
			return mountExit(Unmount(ctx, proc.ResolvePoint(point), flags, flush, say))
		},
	}
}

// mountExit is exit without the advice to be root, which does not help with a bucket that refuses.
func mountExit(err error) error {
	if err == nil {
		return nil
	}
	return cli.Exit(err.Error(), 1)
}

// optionFlag is a flag of goosefs mount that stands for an option of -o. Most have the names that mount-s3 and rclone use.
type optionFlag struct {
	names     []string
	option    string // ends in = if the flag takes a value; empty: the flag asks for what is always so
	usage     string // empty: the help does not list it
	byDefault string
	instead   string // if set, the flag is refused with this remedy
}

func optionFlags() []optionFlag {
	return []optionFlag{
		{names: []string{"cache", "cache-dir"}, option: "cache=", byDefault: "~/.cache/goosefs, for root /var/cache/goosefs", usage: "keep cache, state and log in a folder below `DIR`"},
		{names: []string{"size"}, option: "size=", byDefault: "half of the free space, 100G at most", usage: "the `SIZE` of the cache"},
		{names: []string{"refresh"}, option: "refresh=", byDefault: "1m", usage: "changes in the source show within this `TIME`; never: the source does not change"},
		{names: []string{"snapshot"}, option: "snapshot=", usage: "show the source as the snapshot `NAME` has it, whose list is stored there"},
		{names: []string{"at"}, option: "at=", usage: "show a bucket with versioning as it was at this `TIME`, such as '2h ago' or 2026-12-28T09:00Z"},
		{names: []string{"endpoint-url", "s3-endpoint"}, option: "endpoint=", usage: "the `URL` of the store"},
		{names: []string{"region", "s3-region"}, option: "region=", usage: "the `REGION` of the bucket"},
		{names: []string{"profile", "s3-profile"}, option: "profile=", usage: "take keys and settings from this `PROFILE` in ~/.aws"},
		{names: []string{"no-sign-request"}, option: "no_sign_request", usage: "read a public bucket without keys"},
		{names: []string{"allow-other"}, option: "allow_other", usage: "let other users in"},
		{names: []string{"write-through"}, option: "write_through", usage: "allow writes, and make fsync and close wait until the source has the file"},
		{names: []string{"read-only"}, option: "ro", usage: "refuse writes, which is the default"},

		{names: []string{"force-path-style"}, option: "force_path_style"},
		{names: []string{"uid"}, option: "uid="},
		{names: []string{"gid"}, option: "gid="},
		{names: []string{"umask"}, option: "umask="},
		{names: []string{"vfs-cache-max-size"}, option: "size="},
		{names: []string{"dir-cache-time"}, option: "refresh="},
		{names: []string{"daemon"}},

		{names: []string{"allow-delete", "allow-overwrite"}, instead: "-o rw allows all changes"},
		{names: []string{"prefix"}, option: "=", instead: "write the prefix in the source, as in s3://bucket/prefix"},
		{names: []string{"max-cache-size"}, option: "=", instead: "use --size, with a unit, such as 100G"},
		{names: []string{"metadata-ttl"}, option: "=", instead: "use --refresh, with a unit, such as 60s"},
		{names: []string{"vfs-cache-mode"}, option: "=", instead: "reads and writes are always cached; -o rw allows writes"},
	}
}

func (f optionFlag) takesValue() bool { return strings.HasSuffix(f.option, "=") }

func (f optionFlag) flag() cli.Flag {
	if f.takesValue() {
		return &cli.StringFlag{Name: f.names[0], Aliases: f.names[1:], Usage: f.usage, DefaultText: f.byDefault, Hidden: f.usage == ""}
	}
	return &cli.BoolFlag{Name: f.names[0], Aliases: f.names[1:], Usage: f.usage, DisableDefaultText: true, Hidden: f.usage == ""}
}

// RequestFlags are those that goosefs mount and goosefs run have in common.
func RequestFlags() (flags []cli.Flag) {
	for _, f := range optionFlags() {
		flags = append(flags, f.flag())
	}
	return append(flags, &cli.StringSliceFlag{Name: "o", Usage: "`OPTIONS`, separated by commas"})
}

func mountFlags() []cli.Flag {
	return append(RequestFlags(),
		&cli.BoolFlag{Name: "foreground", Aliases: []string{"f"}, DisableDefaultText: true, Usage: "serve until Ctrl-C or an unmount, and log to stderr"},
		&cli.BoolFlag{Name: "sloppy", Hidden: true}, // of mount(8)
		&cli.BoolFlag{Name: "fake", Hidden: true},
	)
}

// OptionLists returns the lists of -o, followed by the options that the flags stand for. So flags take precedence.
func OptionLists(c *cli.Context) ([]string, error) {
	lists := c.StringSlice("o")
	for _, f := range optionFlags() {
		switch name := f.names[0]; {
		case !c.IsSet(name):
		case f.instead != "":
			return nil, fmt.Errorf("--%s is not supported: %s", strings.Join(f.names, " or --"), f.instead)
		case f.takesValue():
			lists = append(lists, Escape(f.option+c.String(name)))
		case c.Bool(name):
			lists = append(lists, f.option)
		}
	}
	return lists, nil
}
