package shell

import (
	"context"

	"goosefs/internal/conf"

	"github.com/urfave/cli/v2"
)

func reportVerb() verb {
	return verb{
		name: "report", args: "[summary|capacity|ufs|metrics|jobservice|lost|clients] [-live|-lost|-workers <worker names>] [--json]",
		summary: "print the state of the cluster: a summary, workers, mounts and their pending changes, metrics, jobs, lost files, or clients",
		about: "The default is summary. The flags select the workers of capacity; the default is all. " +
			"lost lists files that were only cached, on a worker that is gone. If the worker returns, the files are readable again. " +
			"clients lists the FUSE mounts that are connected, and their releases. " +
			"The command fails if there is no leading master.",
		examples: []string{"goosefs fsadmin report", "goosefs fsadmin report capacity -live", "goosefs fsadmin report metrics"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				toggle("live", "live workers only"),
				toggle("lost", "lost workers only"),
				&cli.StringFlag{Name: "workers", Usage: "these workers only, `host,host…`"},
				jsonFlag(),
			}
		},
		max: 1,
		run: runReport,
	}
}

func runReport(ctx context.Context, s *session) error {
	kinds := map[string]func(context.Context, *session, cluster) error{
		"summary": reportSummary, "capacity": reportCapacity, "ufs": reportUFS, "metrics": reportMetrics, "jobservice": reportJobs, "lost": reportLost,
		"clients": reportClients,
	}
	kind := s.arg(0)
	if kind == "" {
		kind = "summary"
	}
	report, ok := kinds[kind]
	if !ok {
		text := "report " + oneLine(kind) + " is an unknown report."
		if near := conf.Nearest(kind, sortedNames(kinds)); near != "" {
			text += " Did you mean " + near + "?"
		}
		return usagef("%s", text)
	}
	chosen := s.flags.Bool("live") || s.flags.Bool("lost") || s.flags.String("workers") != ""
	if chosen && kind != "capacity" {
		return usagef("-live, -lost and -workers are flags of report capacity, not of %s", kind)
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	return report(ctx, s, c)
}
