package shell

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"time"

	"goosefs/internal/host/hostcheck"
	"goosefs/internal/secrets"
	"goosefs/roles/cmdline"
	"goosefs/roles/doctor"
)

// exitProblems is the exit code of a doctor that found something. That it could not look is a failure like others.
const exitProblems = 1

func doctorVerb() verb {
	return verb{
		name: "doctor", args: "[clients|configuration|hosts|masters|security|sources|storage|workers|writes]", max: 1,
		summary: "print what is wrong with the cluster, and what to do about it",
		about: "It looks at masters and workers, at the hosts that they run on, at their disks, at sources, proxies and mounts, at changes on their way to under file systems, at properties that must be the same everywhere, at certificates, and at who gets in. " +
			"The exit code is 0 if nothing is wrong, 1 if something is, and 255 if the cluster cannot be asked. Hints do not count.",
		examples: []string{"goosefs fsadmin doctor", "goosefs fsadmin doctor storage"},
		flags:    onlyJSON,
		run:      runDoctor,
	}
}

func runDoctor(ctx context.Context, s *session) error {
	what := s.arg(0)
	if what != "" && !doctor.IsCategory(what) {
		return usagef("%s: unknown category; use clients, configuration, hosts, masters, security, sources, storage, workers or writes", what)
	}
	return examine(ctx, s, what)
}

func runDoctorAll(ctx context.Context, s *session) error { return examine(ctx, s, "") }

// examine prints what the doctor finds in a category, or in all of them.
func examine(ctx context.Context, s *session, category string) error {
	c, err := s.cluster()
	if err != nil {
		return err
	}
	o := doctor.Options{Cluster: c, Fallbacks: s.env.fallbacks, ToTerminal: s.toPerson}
	o.Host = func(ctx context.Context) (hostcheck.Facts, error) {
		cfg, err := s.conf()
		if err != nil {
			return hostcheck.Facts{}, err
		}
		name, err := s.env.hostname()
		if err != nil {
			return hostcheck.Facts{}, err
		}
		return s.env.host(ctx, cfg, name), nil
	}
	if !s.wantsJSON() {
		o.Text = s.out
	}
	found, healthy, err := doctor.Examine(ctx, o, category)
	if s.wantsJSON() {
		for _, f := range found {
			s.json(jsonOfFinding(f))
		}
	}
	if err == nil && !healthy {
		return &exit{code: exitProblems}
	}
	return err
}

func jsonOfFinding(f doctor.Finding) map[string]any {
	if f.Values != nil {
		return map[string]any{"category": f.Category, "problem": f.Problem, "values": f.Values, "remedy": f.Remedy}
	}
	object := map[string]any{"category": f.Category, "host": f.Host, "problem": f.Problem, "remedy": f.Remedy, "hint": f.Hint}
	if f.Pending != nil {
		object["mount"], object["pending"] = f.Pending.Path, jsonOfBacklog(*f.Pending)
	}
	return object
}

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
				return usagef("%s is not the address of a master; write HOST:PORT, as goosefs fs masterInfo prints it", cmdline.OneLine(s.arg(0)))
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
				return s.json(map[string]any{"url": link.Url, "user": link.User, "validMs": link.ValidMs})
			case s.watched:
				valid := time.Duration(link.ValidMs) * time.Millisecond
				fmt.Fprintf(s.errOut, "This link logs you in as %s. It works once, for %.0f minutes.\n", cmdline.Shown(cmp.Or(link.User, "nobody")), valid.Minutes())
			}
			return s.printf("%s\n", s.name(link.Url))
		},
	}
}
