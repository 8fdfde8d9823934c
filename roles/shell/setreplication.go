package shell

import (
	"context"
	"fmt"

	"goosefs/internal/client"

	"github.com/urfave/cli/v2"
)

func setReplicationVerb() verb {
	return verb{
		name: "setReplication", args: "[-R] [--max <n>|--min <n>] <path>",
		summary: "set how many workers keep a copy of each block",
		about: "Once a minute the leader compares this with what workers hold. They drop what is more than the maximum; -1 allows any number. " +
			"If there are fewer copies than the minimum, a job loads the path; goosefs job ls lists it. " +
			"It holds for everything below a directory, with or without -R.",
		examples: []string{"goosefs fs setReplication --max 2 -R /data", "goosefs fs setReplication --min 2 /data/hot"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				toggle("R", "for everything below it, which is always so"),
				&cli.IntFlag{Name: "max", Usage: "the most copies; -1 for any number"},
				&cli.IntFlag{Name: "min", Usage: "the fewest copies; 0 if none need be kept"},
			}
		},
		min: 1, max: 1,
		run: func(ctx context.Context, s *session) error {
			most, least := s.flags.Int("max"), s.flags.Int("min")
			switch {
			case !s.flags.IsSet("max") && !s.flags.IsSet("min"):
				return usagef("use --max or --min")
			case s.flags.IsSet("max") && (most < -1 || most == 0):
				return usagef("--max: %d is not a number of copies, or -1", most)
			case least < 0:
				return usagef("--min: %d is not a number of copies", least)
			case most > 0 && least > most:
				return usagef("--min %d is more than --max %d", least, most)
			}
			said := "Changed the replication level of %s\n"
			change := client.SettingsChange{}
			if s.flags.IsSet("max") {
				change.CopiesMax = &most
				said += fmt.Sprintf("replicationMax was set to %d\n", most)
			}
			if s.flags.IsSet("min") {
				change.CopiesMin = &least
				said += fmt.Sprintf("replicationMin was set to %d\n", least)
			}
			return s.set(ctx, change, said)
		},
	}
}
