package roles

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"goosefs/internal/proc"
	"goosefs/roles/mount"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"
)

const mountUsage = "goosefs mount SOURCE MOUNTPOINT [--cache DIR] [--size SIZE] [--refresh TIME] [--write-through] [-o OPTIONS] [--foreground]"

func (e Env) mountCommand() *cli.Command {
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
			options, err := optionLists(c)
			var r mount.Request
			if err == nil {
				r, err = mount.Parse(c.Args().Get(0), c.Args().Get(1), options, e.Properties, c.Bool("sloppy"))
			}
			if err == nil {
				r, err = r.Absolute()
			}
			switch {
			case errors.As(err, new(*mount.NoFolderError)):
				return mountExit(err)
			case err != nil:
				return cli.Exit("goosefs mount: "+err.Error(), 2)
			case c.Bool("fake"):
				return nil
			case c.Bool("foreground"):
				return mountExit(e.runMount(c.Context, r, c.App.ErrWriter, nil))
			}
			return mountExit(mount.Start(r, c.App.ErrWriter))
		},
	}
}

// serveSourceCommand is what goosefs mount starts in the background.
func (e Env) serveSourceCommand() *cli.Command {
	return &cli.Command{
		Name: mount.ServeCommand, Hidden: true, Usage: "serve a mount that goosefs mount has started",
		Description: "goosefs mount runs this by itself.\n\nExamples:\n  goosefs serve-source s3://bucket /mnt/data",
		Action: func(c *cli.Context) error {
			r, starter, err := mount.Started()
			if err != nil {
				return cli.Exit(err.Error(), 2)
			}
			user := io.MultiWriter(starter, os.Stderr)
			if err := e.runMount(c.Context, r, user, starter); err != nil {
				fmt.Fprintln(user, mountExit(err))
				return cli.Exit("", 1)
			}
			return nil
		},
	}
}

func unmountCommand() *cli.Command {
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
			ctx, _, end := stopSignals(c.Context)
			defer end()
			say := sayTo(c.App.ErrWriter)
			flush := func(dir string) error { return flushSource(ctx, dir, say) }
			return mountExit(mount.Unmount(ctx, proc.ResolvePoint(point), flags, flush, say))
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

// sayTo writes each message as a line.
func sayTo(w io.Writer) func(format string, args ...any) {
	return func(format string, args ...any) { fmt.Fprintf(w, format+"\n", args...) }
}
