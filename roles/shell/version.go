package shell

import (
	"context"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"
)

func versionVerb() verb {
	return verb{
		name: "version", args: "[-r [length]]",
		summary: "print the versions of this program and of the GooseFS that it is compatible with",
		about: "Clients and reports of the cluster show the version of GooseFS. With -r only that is printed, and the source revision: scripts\n" +
			"made for GooseFS read it. The formats are those of what masters and workers store.",
		examples: []string{"goosefs version", "goosefs version -r 8"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				toggle("r", "print the version of GooseFS and the source revision: all of it, or its first characters"),
				toggle("revision", "the same as -r"),
				jsonFlag(),
			}
		},
		max: 1,
		run: func(_ context.Context, s *session) error {
			built := s.env.built()
			if s.wantsJSON() {
				return s.json(map[string]any{"release": s.env.release, "goosefs": s.env.version, "commit": built.revision, "date": built.date, "modified": built.modified, "formats": s.env.formats})
			}
			if !s.flags.Bool("r") && !s.flags.Bool("revision") {
				if s.arg(0) != "" {
					return usagef("Command version takes a length with -r only")
				}
				return s.printf("goosefs %s\n%scompatible with GooseFS %s\nformats: %s\n", s.env.release, built, s.env.version, s.env.formats)
			}
			revision := built.revision
			if s.arg(0) != "" {
				length, err := strconv.Atoi(s.arg(0))
				if err != nil || length < 1 {
					return usagef("invalid revision length %q; e.g. 8", s.arg(0))
				}
				revision = revision[:min(length, len(revision))]
			}
			if revision == "" {
				return s.printf("%s\n", s.env.version)
			}
			return s.printf("%s-%s\n", s.env.version, revision)
		},
	}
}

// sourceState is what the program was built from.
type sourceState struct {
	revision string // the commit; "" if unknown, as in a build from an archive
	date     string // of the commit
	modified bool   // by what is not committed
}

// String is a line about it, or nothing.
func (s sourceState) String() string {
	if s.revision == "" {
		return ""
	}
	line := "commit " + s.revision
	if s.modified {
		line += ", modified"
	}
	return strings.TrimSuffix(line+", "+s.date, ", ") + "\n"
}

// readSourceState reads what the Go toolchain stored in the program.
func readSourceState() (s sourceState) {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return s
	}
	for _, setting := range info.Settings {
		switch setting.Key {
		case "vcs.revision":
			s.revision = setting.Value
		case "vcs.time":
			s.date = setting.Value
		case "vcs.modified":
			s.modified = setting.Value == "true"
		}
	}
	return s
}
