package systemd

import (
	"fmt"
	"path/filepath"

	"github.com/urfave/cli/v2"
)

func guardCommand() *cli.Command {
	const usage = "goosefs systemd guard [--release] MOUNTPOINT | --release-all"
	return &cli.Command{
		Name:      "guard",
		Usage:     "make writes to a mount point fail while its mount is away",
		UsageText: usage,
		Description: "The units of mounts run it as root. It makes the folder immutable, as chattr +i does. If the folder holds files, or its file system\n" +
			"lacks that flag, it also covers the folder with an empty read-only file system, until the next boot. No file is changed.\n\n" +
			"Examples:\n  goosefs systemd guard /mnt/goosefs\n  goosefs systemd guard --release /mnt/goosefs",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "release", DisableDefaultText: true, Usage: "give the folder back as it was"},
			&cli.BoolFlag{Name: "release-all", DisableDefaultText: true, Usage: "do that for all guarded folders of this host"},
		},
		Action: func(c *cli.Context) error {
			all := c.Bool("release-all")
			if all && c.NArg() != 0 || !all && (c.NArg() != 1 || c.Args().First() == "") {
				return cli.Exit("usage: "+usage, 2)
			}
			notice := ""
			point, err := filepath.Abs(c.Args().First())
			switch host := ThisHost(); {
			case all:
				err = host.ReleaseAll()
			case err != nil:
			case c.Bool("release"):
				err = host.Release(point)
			default:
				notice, err = host.Set(point)
			}
			if err != nil {
				return cli.Exit("error: "+err.Error(), 1)
			}
			if notice != "" {
				fmt.Fprintln(c.App.ErrWriter, "warning:", notice)
			}
			return nil
		},
	}
}
