package shell

import (
	"context"
	"net"
	"slices"
	"strconv"
	"strings"

	"goosefs/internal/client"

	"github.com/urfave/cli/v2"
)

const metricsClearExample = "goosefs fsadmin metrics clear"

func metricsClearVerb() verb {
	return verb{
		name: "clear", args: "[--master] [--workers <host,host…>] [--parallelism <n>]",
		summary:  "count from 0 again",
		about:    "Without a flag, the leading master and all live workers do.",
		examples: []string{metricsClearExample, "goosefs fsadmin metrics clear --workers worker-1,worker-2"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				toggle("master", "the leading master only"),
				&cli.StringFlag{Name: "workers", Usage: "these workers only, `host,host…`"},
				&cli.IntFlag{Name: "parallelism", Usage: "number of workers to ask in parallel", Value: parallel},
			}
		},
		run: runMetricsClear,
	}
}

func runMetricsClear(ctx context.Context, s *session) error {
	threads := s.flags.Int("parallelism")
	if threads < 1 || threads > mostThreads {
		return usagef("--parallelism: %d is not between 1 and %d", threads, mostThreads)
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	named := s.flags.String("workers")
	if s.flags.Bool("master") || named == "" {
		if err := c.ClearMetrics(ctx); err != nil {
			return err
		}
		s.sayf("Successfully cleared metrics of the leading master.\n")
	}
	if s.flags.Bool("master") && named == "" {
		return nil
	}
	workers, err := c.Workers(ctx)
	if err != nil {
		return err
	}
	live, _ := byLife(workers)
	if named != "" {
		hosts := strings.Split(named, ",")
		for i := range hosts {
			hosts[i] = s.workerName(hosts[i], live)
		}
		for _, host := range hosts {
			if !slices.ContainsFunc(live, func(w client.Worker) bool { return w.Host == host }) {
				return usagef("there is no live worker %q", host)
			}
		}
		live = slices.DeleteFunc(live, func(w client.Worker) bool { return !slices.Contains(hosts, w.Host) })
	}
	err = inParallelOf(ctx, threads, each(live),
		func(ctx context.Context, w client.Worker) error { return c.ClearWorkerMetrics(ctx, addressOf(w)) },
		func(w client.Worker, err error) error {
			if stops(err) {
				return err
			}
			if err != nil {
				s.report(err)
				return nil
			}
			return s.sayf("Successfully cleared metrics of worker %s.\n", w.Host)
		})
	if err != nil {
		return err
	}
	return s.result()
}

// addressOf is where a worker is reached.
func addressOf(w client.Worker) string { return net.JoinHostPort(w.Host, strconv.Itoa(w.Port)) }
