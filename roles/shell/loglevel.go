package shell

import (
	"context"
	"strings"

	"goosefs/internal/client"

	"github.com/urfave/cli/v2"
)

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
			return s.setLogLevel(ctx, c, list, level)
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
func (s *session) setLogLevel(ctx context.Context, c cluster, list []process, level string) error {
	for _, p := range list {
		now, was, err := level, "", error(nil)
		if level != "" {
			was, err = c.SetLogLevel(ctx, p.address, level)
		} else {
			var found client.Process
			found, err = c.Process(ctx, p.address)
			now, was = found.LogLevel, found.LogLevel
		}
		switch {
		case stops(err):
			return err
		case err != nil:
			s.report(err)
			continue
		case s.wantsJSON():
			err = s.json(map[string]string{"process": p.kind, "address": p.address, "level": now, "was": was})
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
