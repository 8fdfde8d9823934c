package csi

import (
	"log/slog"
	"os/signal"
	"syscall"

	"github.com/urfave/cli/v2"
)

// Command is goosefs csi. release is the version of this program.
func Command(release string) *cli.Command {
	folder := &cli.StringFlag{Name: "mounts", Value: "/run/goosefs", Usage: "the `FOLDER` for mounts; one that a restart of the node empties"}
	return &cli.Command{
		Name:      "csi",
		Usage:     "show datasets to the pods of a Kubernetes node",
		UsageText: "goosefs csi [--kubelet FOLDER] [--mounts FOLDER] [--node NAME] [--namespace NAME] [--grants FILE] [--no-images]",
		Description: "The driver " + Name + " mounts, and keeps the mounts while the processes that serve them are replaced: goosefs fuse --driver.\n" +
			"It needs root, and sees the kubelet's folder and that for mounts with their mounts.\n\n" +
			"Examples:\n  goosefs csi --node worker-7\n  goosefs csi end default/hbase",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "kubelet", Value: "/var/lib/kubelet", Usage: "the `FOLDER` of the kubelet"},
			folder,
			&cli.StringFlag{Name: "node", EnvVars: []string{"NODE_NAME"}, Usage: "the `NAME` of the node"},
			&cli.StringFlag{Name: "namespace", Value: "goosefs-system", Usage: "the `NAME` of the operator's namespace"},
			&cli.StringFlag{Name: "grants", Usage: "the `FILE` with the annotations of the driver's pod, by which the operator accepts volumes that name a bucket"},
			&cli.BoolFlag{Name: "no-images", DisableDefaultText: true, Usage: "show snapshots through FUSE, so that the kernel reads no image that a dataset's owner has made"},
		},
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return cli.Exit("goosefs csi: unexpected "+c.Args().First(), 2)
			}
			if c.String("node") == "" {
				return cli.Exit("goosefs csi: name the node by --node, or by the variable NODE_NAME", 2)
			}
			ctx, stop := signal.NotifyContext(c.Context, syscall.SIGINT, syscall.SIGTERM)
			defer stop()
			return failed(Serve(ctx, Options{
				Kubelet: c.String("kubelet"), Mounts: c.String("mounts"), Node: c.String("node"), Release: release, NoImages: c.Bool("no-images"),
				Namespace: c.String("namespace"), Grants: c.String("grants"), Log: slog.New(slog.NewTextHandler(c.App.ErrWriter, nil)),
			}))
		},
		Subcommands: []*cli.Command{{
			Name:        "end",
			Usage:       "have the driver of this node end a mount, whether or not programs use it",
			UsageText:   "goosefs csi end [--mounts FOLDER] NAMESPACE/NAME",
			Description: "The process that serves the mount has to end first. While the mount is there, this waits up to a minute for a driver.\n\nExamples:\n  goosefs csi end default/hbase",
			Flags:       []cli.Flag{folder},
			Action: func(c *cli.Context) error {
				if c.NArg() != 1 {
					return cli.Exit("usage: "+c.Command.UsageText, 2)
				}
				return failed(endMount(c.Context, c.String("mounts"), c.Args().First()))
			},
		}},
	}
}

func failed(err error) error {
	if err == nil {
		return nil
	}
	return cli.Exit("goosefs csi: "+err.Error(), 1)
}
