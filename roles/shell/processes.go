package shell

import (
	"context"
	"net"
	"slices"
	"strings"

	"goosefs/internal/client"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/doctor"

	"github.com/urfave/cli/v2"
)

// processes are those that a target names: master (the leading one), masters, workers, all, a host, or host:port, and several of these
// with commas between them.
func (s *session) processes(ctx context.Context, c cluster, target string) (list []doctor.Process, err error) {
	for _, word := range strings.Split(target, ",") {
		var found []doctor.Process
		switch word {
		case "master":
			found, err = leadingMaster(ctx, c)
		case "masters":
			found, err = doctor.AllMasters(ctx, c)
		case "workers":
			found, err = liveWorkers(ctx, c)
		case "all":
			if found, err = doctor.AllMasters(ctx, c); err == nil {
				var workers []doctor.Process
				workers, err = liveWorkers(ctx, c)
				found = append(found, workers...)
			}
		case "job_master", "job_workers":
			return nil, usagef("there is no %s: masters and workers do its work", word)
		default:
			if _, _, noPort := net.SplitHostPort(word); noPort == nil {
				found = []doctor.Process{{Kind: "process", Address: word}}
			} else {
				found, err = s.processesOn(ctx, c, word)
			}
		}
		if err != nil {
			return nil, err
		}
		for _, p := range found {
			if !slices.ContainsFunc(list, func(x doctor.Process) bool { return x.Address == p.Address }) {
				list = append(list, p)
			}
		}
	}
	return list, nil
}

// processesOn returns the master and the live workers of a host.
func (s *session) processesOn(ctx context.Context, c cluster, host string) ([]doctor.Process, error) {
	list, err := doctor.AllMasters(ctx, c)
	if err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, func(p doctor.Process) bool { return !strings.EqualFold(doctor.HostOf(p.Address), host) })
	workers, err := c.Workers(ctx)
	live, _ := doctor.ByLife(workers)
	listed := s.workerName(host, live)
	for _, w := range live {
		if w.Host == listed {
			list = append(list, doctor.Process{Kind: "worker", Address: doctor.AddressOf(w)})
		}
	}
	if err == nil && len(list) == 0 {
		err = usagef("there is no target %q; use master, masters, workers, all, the HOST of a master or live worker, or HOST:PORT", host)
	}
	return list, err
}

func leadingMaster(ctx context.Context, c cluster) ([]doctor.Process, error) {
	leader, err := c.Leader(ctx)
	return []doctor.Process{{Kind: "master", Address: leader}}, err
}

func liveWorkers(ctx context.Context, c cluster) (list []doctor.Process, err error) {
	workers, err := c.Workers(ctx)
	live, _ := doctor.ByLife(workers)
	for _, w := range live {
		list = append(list, doctor.Process{Kind: "worker", Address: doctor.AddressOf(w)})
	}
	return list, err
}

func logLevelVerb() verb {
	return verb{
		name: "logLevel", args: "[--target <master|masters|workers|all|host[:port]>] [--level <level>]",
		summary: "print or change which lines running processes log",
		about: "Levels are debug, info, warn and error. A change lasts until the process is started again or reloads its configuration; " +
			"goosefs.logs.level keeps it. The level is that of the whole process: --logName is accepted and has no effect.",
		examples: []string{"goosefs logLevel", "goosefs logLevel --target workers --level debug", "goosefs logLevel --target worker-1 --level info"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				&cli.StringFlag{Name: "target", Usage: "processes: master (the leading one), masters, workers, all or `HOST[:PORT]`; several with commas", Value: "all"},
				&cli.StringFlag{Name: "level", Usage: "the new level"},
				&cli.StringFlag{Name: "logName", Usage: "has no effect"},
				jsonFlag(),
			}
		},
		run: func(ctx context.Context, s *session) error {
			level, err := logLevelOf(s.flags.String("level"))
			if err != nil {
				return err
			}
			c, err := s.cluster()
			if err != nil {
				return err
			}
			list, err := s.processes(ctx, c, s.flags.String("target"))
			if err != nil {
				return err
			}
			return setLogLevel(ctx, s, c, list, level)
		},
	}
}

// logLevelOf reads a level as log4j or as slog names it.
func logLevelOf(text string) (string, error) {
	switch level := strings.ToLower(text); level {
	case "", "debug", "info", "warn", "error":
		return level, nil
	case "trace", "all":
		return "debug", nil
	case "fatal", "off":
		return "error", nil
	}
	return "", usagef("there is no log level %q; use debug, info, warn or error", text)
}

// setLogLevel sets the level of all processes, or prints it where none is given.
func setLogLevel(ctx context.Context, s *session, c cluster, list []doctor.Process, level string) error {
	for _, p := range list {
		now, was, err := level, "", error(nil)
		if level != "" {
			was, err = c.SetLogLevel(ctx, p.Address, level)
		} else {
			var found *clusterpb.ProcessDescription
			found, err = c.Process(ctx, p.Address)
			now, was = found.GetLogLevel(), found.GetLogLevel()
		}
		switch {
		case stops(err):
			return err
		case err != nil:
			s.report(err)
			continue
		case s.wantsJSON():
			err = s.json(map[string]string{"process": p.Kind, "address": p.Address, "level": now, "was": was})
		case level == "":
			err = s.sayf("%s: %s\n", p, now)
		default:
			err = s.sayf("%s: %s, was %s\n", p, now, was)
		}
		if err != nil {
			return err
		}
	}
	return s.result()
}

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
	threads, err := s.threads("--parallelism")
	if err != nil {
		return err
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
	live, _ := doctor.ByLife(workers)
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
		func(ctx context.Context, w client.Worker) error {
			return c.ClearWorkerMetrics(ctx, doctor.AddressOf(w))
		},
		func(w client.Worker, err error) error {
			if err != nil {
				return s.survive(err)
			}
			return s.sayf("Successfully cleared metrics of worker %s.\n", w.Host)
		})
	if err != nil {
		return err
	}
	return s.result()
}
