package roles

import (
	"cmp"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"goosefs/roles/daemon"

	"github.com/urfave/cli/v2"
)

// EntryPointScript is the name of the script that starts the containers of GooseFS's image. A link of this name to the program
// does what the script does.
const EntryPointScript = "entrypoint.sh"

func entryPointCommand(e daemon.Env) *cli.Command {
	return &cli.Command{
		Name:      "entrypoint",
		Hidden:    true,
		Usage:     "run the process of a container, as the script entrypoint.sh of GooseFS's image does",
		UsageText: "goosefs entrypoint master|worker|proxy|job-master|job-worker|fuse [--no-format] [--fuse-opts=OPTIONS] [MOUNTPOINT [PATH]]",
		Description: "master-only and worker-only are the same as master and worker. Nothing but empty folders is formatted, with or without\n" +
			"--no-format. A new cluster starts from the backup that the variable JOURNAL_BACKUP names. MOUNT_POINT is the default of\n" +
			"MOUNTPOINT. job-master and job-worker only keep their containers running: masters and workers run the jobs.\n\n" +
			"Examples:\n" +
			"  goosefs entrypoint master-only --no-format\n" +
			"  goosefs entrypoint fuse --fuse-opts=ro,allow_other /mnt/goosefs",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "no-format", Usage: "has no effect", DisableDefaultText: true},
			&cli.StringFlag{Name: "fuse-opts", Usage: "mount options, separated by commas"},
		},
		Action: func(c *cli.Context) error {
			words, err := processOf(c.Args().Slice(), c.String("fuse-opts"), os.Getenv)
			if err != nil {
				return cli.Exit("entrypoint: "+err.Error()+"\nUsage: "+c.Command.UsageText, 1)
			}
			if words == nil {
				ctx, stop := signal.NotifyContext(c.Context, syscall.SIGINT, syscall.SIGTERM)
				defer stop()
				fmt.Fprintf(c.App.ErrWriter, "%s only keeps its container running: masters and workers run the jobs\n", c.Args().First())
				<-ctx.Done()
				return nil
			}
			program, err := os.Executable()
			if err != nil {
				return daemon.Exit(err)
			}
			return daemon.Exit(syscall.Exec(program, slices.Concat([]string{"goosefs"}, words, e.Properties), os.Environ()))
		},
	}
}

// processOf is the command line of the process that a container is for, without goosefs; nil if there is no such process here.
func processOf(args []string, mountOptions string, env func(string) string) ([]string, error) {
	if len(args) == 0 {
		return nil, fmt.Errorf("name a service")
	}
	service, more := args[0], args[1:]
	if len(more) > 0 && service != "fuse" {
		return nil, fmt.Errorf("unexpected %q", more[0])
	}
	switch service {
	case "master", "master-only":
		if backup := env("JOURNAL_BACKUP"); backup != "" {
			return []string{"master", "--restore", backup}, nil
		}
		return []string{"master"}, nil
	case "worker", "worker-only":
		return []string{"worker"}, nil
	case "job-master", "job-worker":
		return nil, nil
	case "fuse":
		if len(more) == 0 {
			more = []string{cmp.Or(env("MOUNT_POINT"), "/mnt/goosefs-fuse")}
		}
		if mountOptions != "" {
			more = append([]string{"-o", mountOptions}, more...)
		}
		return append([]string{"fuse"}, more...), nil
	case "proxy":
		return []string{"proxy"}, nil
	}
	return nil, fmt.Errorf("unknown service %q", service)
}
