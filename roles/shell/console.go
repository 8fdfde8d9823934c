package shell

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/host/hostcheck"
	"goosefs/internal/secrets"
)

func consoleVerb() verb {
	return verb{
		name: "console", args: "[--json] [<master's host:port>]",
		summary: "print a link that opens the web console with your rights",
		about: "The link works once, for two minutes, and only at the master that gave it. By default that is the first one that answers. " +
			"Whoever opens the link sees what you may see, for eight hours.",
		examples: []string{"goosefs console", "goosefs console m2:9200"},
		flags:    onlyJSON,
		max:      1,
		run: func(ctx context.Context, s *session) error {
			if _, _, err := net.SplitHostPort(s.arg(0)); err != nil && s.arg(0) != "" {
				return usagef("%s is not the address of a master; write HOST:PORT, as goosefs fs masterInfo prints it", oneLine(s.arg(0)))
			}
			c, err := s.cluster()
			if err != nil {
				return err
			}
			link, err := c.ConsoleLink(ctx, s.arg(0))
			if err != nil {
				return err
			}
			secrets.Protect(s.flags.App.Writer)
			switch {
			case s.wantsJSON():
				return s.json(map[string]any{"url": link.URL, "user": link.User, "validMs": link.Valid.Milliseconds()})
			case s.watched:
				fmt.Fprintf(s.errOut, "This link logs you in as %s. It works once, for %.0f minutes.\n", shown(cmp.Or(link.User, "nobody")), link.Valid.Minutes())
			}
			return s.printf("%s\n", s.name(link.URL))
		},
	}
}

// The console shows what the commands print with --json, by the following functions.

// Finding is a line of goosefs fsadmin doctor --json.
type Finding struct {
	Category, Host  string
	Problem, Remedy string
	Hint            bool
	Values          []configured // of a property that is not the same everywhere
}

// Diagnose runs goosefs fsadmin doctor in a master with this configuration. The error says what could not be checked.
func Diagnose(ctx context.Context, f *client.FS, cfg *conf.Conf) (found []Finding, err error) {
	here := surroundings{
		hostname: func() (string, error) { return cfg.String("goosefs.master.hostname"), nil },
		host: func(ctx context.Context, c *conf.Conf, name string) hostcheck.Facts {
			facts := hostcheck.Gather(ctx, c, name, nil)
			facts.Fuse, facts.Kernel = "", "" // of interest only where files are mounted
			return facts
		},
	}
	var lines bytes.Buffer
	s := &session{out: bufio.NewWriter(&lines), opened: clientCluster{f}, loaded: cfg, env: env{surroundings: here}}
	if err = runDoctorAll(ctx, s); errors.As(err, new(*exit)) {
		err = nil // it has found something
	}
	s.out.Flush()
	for d := json.NewDecoder(&lines); d.More(); {
		var one Finding
		if err := d.Decode(&one); err != nil {
			return found, err
		}
		found = append(found, one)
	}
	return found, err
}

// MasterFindings are the problems that one master sees, with or without a leader.
func MasterFindings(state client.Cluster) (found []Finding) {
	for _, line := range state.Problems {
		found = append(found, findingOf("masters", line))
	}
	return found
}

// Explain is goosefs fs explain of a file, for no host in particular. workers is how many are live.
func Explain(file client.Info, workers int) Explanation {
	return explain(view{here: func(string) bool { return true }, worker: true, workers: workers}, file)
}

// Shown is a name as the commands print it on a terminal: in quotes, if it has characters that would be obeyed rather than shown.
func Shown(name string) string { return shown(name) }
