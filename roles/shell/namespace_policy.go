package shell

import (
	"context"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire/paths"
	"goosefs/roles/cmdline"

	"github.com/urfave/cli/v2"
)

func setPolicyVerb() verb {
	return verb{
		name: "setPolicy", args: "[--wPolicy <1-6>] [--rPolicy <1-5>] <namespace>",
		summary:  "set the write and read policies of a namespace",
		about:    "A policy that is not given does not change. Existing files do not change.",
		examples: []string{"goosefs ns setPolicy --wPolicy 3 --rPolicy 2 data"},
		flags:    policyFlags,
		min:      1, max: 1,
		run: func(ctx context.Context, s *session) error {
			write, read, err := policiesOf(s)
			if err != nil {
				return err
			}
			if write == 0 && read == 0 {
				return usagef("no policy is given: use --wPolicy, --rPolicy or both")
			}
			var o client.NamespacePolicy
			if write != 0 {
				o.Write = &write
			}
			if read != 0 {
				o.Read = &read
			}
			return setPolicy(ctx, s, o, "Set the policy of namespace: %s\n")
		},
	}
}

func unsetPolicyVerb() verb {
	return verb{
		name: "unsetPolicy", args: "<namespace>",
		summary:  "reset the policies of a namespace to CACHE_THROUGH and CACHE",
		examples: []string{"goosefs ns unsetPolicy data"},
		min:      1, max: 1,
		run: func(ctx context.Context, s *session) error {
			o := client.NamespacePolicy{Write: new(client.WriteType(0)), Read: new(client.ReadPolicy(0))}
			return setPolicy(ctx, s, o, "Unset the policy of namespace: %s\n")
		},
	}
}

// setPolicy changes the namespace that the first argument names, and says so.
func setPolicy(ctx context.Context, s *session, o client.NamespacePolicy, said string) error {
	name, c, err := namespaceOf(s)
	if err != nil {
		return err
	}
	if err := c.SetNamespacePolicy(ctx, name, o); err != nil {
		return err
	}
	return s.sayf(said, s.name(name))
}

// ttlActions are what --action can be.
func ttlActions() map[string]client.TTLAction {
	actions := map[string]client.TTLAction{}
	for _, a := range []client.TTLAction{client.TTLDelete, client.TTLDeleteOnlyGoosefs, client.TTLFree} {
		actions[strings.ToLower(a.String())] = a
	}
	return actions
}

func nsSetTTLVerb() verb {
	return verb{
		name: "setTtl", args: "[--action delete|delete_only_goosefs|free] <namespace> <time to live>",
		summary: "set the time to live of files in a namespace, counted from their creation",
		about: "The time is in milliseconds, or has a unit: 90s, 12h, 7d. A file from the under file system counts from when it was first found. " +
			"The leader checks at an interval (goosefs.master.ttl.checker.interval). Directories, and files of mounts inside the namespace, do not expire.\n\n" +
			"free, the default, drops what is cached, once, of what the under file system has. delete removes files from the under file system, too. " +
			"delete_only_goosefs removes them from the namespace and the cache: the under file system keeps them, and the next listing finds them again; " +
			"those that are only cached are lost.",
		examples: []string{"goosefs ns setTtl --action free data 604800000", "goosefs ns setTtl --action free data 7d"},
		flags:    ttlFlags,
		min:      2, max: 2,
		run: func(ctx context.Context, s *session) error {
			action, err := choose(s, "action", ttlActions())
			if err != nil {
				return err
			}
			ttl, err := parseTTL(s.arg(1))
			if err != nil {
				return err
			}
			said := fmt.Sprintf("TTL of namespace '%%s' was successfully set to %d milliseconds, with expiry action set to %v\n", ttl.Milliseconds(), action)
			if err := setPolicy(ctx, s, client.NamespacePolicy{TTL: &ttl, Action: &action}, said); err != nil {
				return err
			}
			warnOfDeletion(s, action)
			return nil
		},
	}
}

// parseTTL reads milliseconds, or a duration with its unit.
func parseTTL(text string) (time.Duration, error) {
	ttl, err := conf.ParseDuration(text)
	if err != nil {
		return 0, usagef("time to live: %v", err)
	}
	if ttl < time.Millisecond {
		return 0, usagef("invalid time to live %q: use one millisecond or more; unsetTtl removes the limit", text)
	}
	return ttl, nil
}

func nsUnsetTTLVerb() verb {
	return verb{
		name: "unsetTtl", args: "<namespace>",
		summary:  "remove the time to live of a namespace",
		examples: []string{"goosefs ns unsetTtl data"},
		min:      1, max: 1,
		run: func(ctx context.Context, s *session) error {
			o := client.NamespacePolicy{TTL: new(time.Duration(0)), Action: new(client.TTLDelete)}
			return setPolicy(ctx, s, o, "TTL of namespace '%s' was successfully removed.\n")
		},
	}
}

func cacheRestrictVerb() verb {
	return verb{
		name: "cacheRestrict", args: "-apply <config>",
		summary: "give namespaces or paths a guaranteed and a maximal part of the cache, and a priority",
		about: "The configuration is a local file, or the text itself. Each line, or each part between semicolons, is a path and any of " +
			"min=PERCENT%, max=PERCENT% and priority=NUMBER. A path alone loses its share. The shares of other paths stay.",
		examples: []string{"goosefs ns cacheRestrict -apply '/models min=20% priority=1; /logs max=10%'", "goosefs ns cacheRestrict -apply /logs"},
		flags: func() []cli.Flag {
			return []cli.Flag{&cli.StringFlag{Name: "apply", Usage: "a `config`uration"}}
		},
		run: runCacheRestrict,
	}
}

func runCacheRestrict(ctx context.Context, s *session) error {
	text := s.flags.String("apply")
	if info, err := os.Stat(text); err == nil && !info.IsDir() {
		content, err := os.ReadFile(text)
		if err != nil {
			return err
		}
		text = string(content)
	}
	list, err := paths.ParseShares(text)
	switch {
	case err != nil:
		return usagef("-apply: %s", cmdline.OneLine(err.Error()))
	case len(list) == 0:
		return usagef("-apply names no share; write such as '/data max=50%%'")
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	for _, share := range list {
		change, said := client.SettingsChange{Properties: map[string]string{paths.SharesProperty: share.Terms()}}, share.Terms()
		if share.Plain() {
			change, said = client.SettingsChange{Remove: []string{paths.SharesProperty}}, "no share of its own"
		}
		if err := c.ChangeSettings(ctx, share.Path, change); stops(err) {
			return err
		} else if err != nil {
			s.report(err)
		} else if err := s.sayf("%s has %s\n", s.name(share.Path), said); err != nil {
			return err
		}
	}
	return s.result()
}

func cacheRestrictListVerb() verb {
	return verb{
		name: "cacheRestrictList", args: "[-all] [<namespace>]",
		summary:  "list the shares of the cache, with their use and hit ratio",
		examples: []string{"goosefs ns cacheRestrictList -all"},
		flags:    func() []cli.Flag { return []cli.Flag{toggle("all", "of all namespaces, as without one")} },
		max:      1,
		run:      runCacheRestrictList,
	}
}

func runCacheRestrictList(ctx context.Context, s *session) error {
	c, err := s.cluster()
	if err != nil {
		return err
	}
	settings, err := c.PathSettings(ctx)
	if err != nil {
		return err
	}
	workers, err := c.Workers(ctx)
	if err != nil {
		return err
	}
	below := []string{path.Clean("/" + s.arg(0))}
	table := tabwriter.NewWriter(s.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "PATH\tMIN\tMAX\tPRIORITY\tUSED\tHITS")
	for _, u := range withSet(client.SumShares(workers), settings) {
		if paths.ShareOf(below, u.Path) == "" && !s.flags.Bool("all") {
			continue
		}
		hits := "-"
		if u.Read > 0 {
			hits = fmt.Sprintf("%.0f%%", 100*float64(u.Hits())/float64(u.Read))
		}
		if u.Ignoring > 0 {
			hits += fmt.Sprintf("  (ignored by %d of the workers: their policy is not ADAPTIVE)", u.Ignoring)
		}
		fmt.Fprintf(table, "%s\t%d%%\t%d%%\t%d\t%s\t%s\n", s.name(u.Path), u.Min, u.Max, u.Priority, cmdline.HumanSize(u.Used), hits)
	}
	return table.Flush()
}

// withSet completes the shares that workers have reported by those that are set for paths, which they may not know yet.
func withSet(list []client.ShareUsage, settings client.PathSettings) []client.ShareUsage {
	for _, set := range settings.List() {
		terms, found := set.GetProperties()[paths.SharesProperty]
		share, err := paths.ParseShareTerms(set.GetPath(), terms)
		if !found || err != nil {
			continue
		}
		i, reported := slices.BinarySearchFunc(list, share.Path, func(u client.ShareUsage, path string) int { return strings.Compare(u.Path, path) })
		if !reported {
			list = slices.Insert(list, i, client.ShareUsage{Path: share.Path})
		}
		list[i].Min, list[i].Max, list[i].Priority = share.Min, share.Max, share.Priority
	}
	return list
}
