package shell

import (
	"context"
	"strings"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/wire"

	"github.com/urfave/cli/v2"
)

func rmVerb() verb {
	return verb{
		name: "rm", args: "[-R] [-U] [--goosefsOnly] <path> ...",
		summary: "remove files and directories, in the under file system too",
		about: "Mount points, and directories that contain one, are not removed, because that would delete the files of the mount: " +
			"use goosefs fs unmount.",
		examples: []string{"goosefs fs rm '/data/*.tmp'", "goosefs fs rm -R /data/old"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				toggle("R", "remove directories and everything in them"),
				toggle("U", "do not check the under file system for files that GooseFS does not know"),
				&cli.BoolFlag{Name: "goosefsOnly", Aliases: []string{"alluxioOnly"}, Usage: "do not change the under file system", DisableDefaultText: true},
			}
		},
		min: 1, max: -1,
		run: runRm,
	}
}

func runRm(ctx context.Context, s *session) error {
	c, err := s.cluster()
	if err != nil {
		return err
	}
	mounts, err := c.Mounts(ctx)
	if err != nil {
		return err
	}
	o := client.RemoveOptions{Recursive: s.flags.Bool("R"), CacheOnly: s.flags.Bool("goosefsOnly"), Unchecked: s.flags.Bool("U")}
	return s.each(ctx, 0, func(path string) error {
		if err := removable(path, mounts); err != nil {
			return err
		}
		if !o.Recursive {
			info, err := c.Stat(ctx, path, client.StatOptions{})
			if err != nil && errnoOf(err) != syscall.EACCES { // a file that cannot be read may still be removed
				return err
			}
			if info.Dir {
				return faultf("remove", path, syscall.EISDIR, "%s is a directory, to remove it, please use \"rm -R\" instead.", path)
			}
		}
		if err := c.Remove(wire.WithLinkScope(ctx, path), path, o); err != nil {
			return err
		}
		return s.sayf("%s has been removed\n", s.name(path))
	})
}

// removable says why a path is not removed, if a mount would go with it.
func removable(path string, mounts []client.MountPoint) error {
	if path == "/" {
		return faultf("remove", path, syscall.EBUSY, "The root cannot be removed. To remove everything in it: rm -R '/*'")
	}
	for _, m := range mounts {
		if m.Path == path {
			return faultf("remove", path, syscall.EBUSY, "%s is a mount point; to remove it: goosefs fs unmount %s", path, path)
		}
		if strings.HasPrefix(m.Path, path+"/") {
			return faultf("remove", path, syscall.EBUSY, "%s contains the mount point %s; first run: goosefs fs unmount %s", path, m.Path, m.Path)
		}
	}
	return nil
}
