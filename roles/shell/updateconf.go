package shell

import (
	"context"
	"strings"

	"goosefs/internal/conf"
)

const logsLevel = "goosefs.logs.level"

func updateConfVerb() verb {
	return verb{
		name: "updateConf", args: "<key>=<value> ...",
		summary: "change properties of masters and workers while they run",
		about: "Only " + logsLevel + " can be changed that way. Set others in the properties file and start the processes again, one after the other: " +
			"the cluster goes on serving.",
		examples: []string{"goosefs fsadmin updateConf " + logsLevel + "=debug"},
		min:      1, max: -1,
		run: func(ctx context.Context, s *session) error {
			level := ""
			for _, pair := range s.flags.Args().Slice() {
				key, value, ok := strings.Cut(pair, "=")
				if !ok {
					return usagef("%q is not key=value", pair)
				}
				if known := conf.Defaults(); key != logsLevel {
					if _, ok := known.Lookup(key); !ok {
						return unknownKey(known.All(), key)
					}
					return &exit{code: exitFailure, text: key + " cannot be changed while processes run: set it in " + conf.SiteFile + " and start them again, one after the other"}
				}
				var err error
				if level, err = logLevelOf(value); err != nil {
					return err
				}
			}
			c, err := s.cluster()
			if err != nil {
				return err
			}
			list, err := s.processes(ctx, c, "all")
			if err != nil {
				return err
			}
			return s.setLogLevel(ctx, c, list, level)
		},
	}
}
