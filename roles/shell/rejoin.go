package shell

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"
)

func rejoinVerb() verb {
	return verb{
		name: "rejoin", args: "[-address HOST:PORT -cluster ID]", summary: "have a master give up its journal and join the other masters",
		about: "With -address and -cluster, as doctor prints them, a running master of another cluster sets its journal aside and joins. Nothing is deleted. " +
			"Without them it deletes the data of this host's master: one whose journal is damaged, whose state differs from the others, or which was removed. Stop it first. " +
			"The command fails unless another master leads, because that master must have the data. After its start the master copies the journal " +
			"from the others, and then gets a vote.",
		examples: []string{"goosefs fsadmin journal rejoin -address m2:9200 -cluster 1f0c5a7be3d29480", "goosefs fsadmin journal rejoin"},
		flags: func() []cli.Flag {
			return []cli.Flag{addressFlag("address for clients of a running master, HOST:PORT"), &cli.StringFlag{Name: "cluster", Usage: "id of the cluster that it is to leave"}}
		},
		run: runRejoin,
	}
}

func runRejoin(ctx context.Context, s *session) error {
	if s.flags.IsSet("address") || s.flags.IsSet("cluster") {
		return rejoinRunning(ctx, s, s.flags.String("address"), s.flags.String("cluster"))
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	leader, err := c.Leader(ctx)
	if err != nil {
		return fmt.Errorf("no other master leads, so nothing is deleted: this may be the only copy of the data: %w", err)
	}
	if err := s.env.formatMaster(s.flags, s.out); err != nil {
		return err
	}
	return s.printf("%s leads. Start the master here: it joins again.\n", leader)
}

func rejoinRunning(ctx context.Context, s *session, master, id string) error {
	if master == "" || id == "" {
		return usagef("give both -address and -cluster; goosefs fsadmin doctor prints the whole command")
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	if err := c.Rejoin(ctx, master, id); err != nil {
		return err
	}
	return s.printf("%s sets its journal aside and joins the other masters. Its log names the folders; goosefs fs masterInfo shows when it has joined.\n", master)
}
