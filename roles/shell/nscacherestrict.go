package shell

import (
	"context"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"text/tabwriter"

	"goosefs/internal/client"
	"goosefs/internal/wire/paths"

	"github.com/urfave/cli/v2"
)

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
		return usagef("-apply: %s", oneLine(err.Error()))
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
		fmt.Fprintf(table, "%s\t%d%%\t%d%%\t%d\t%s\t%s\n", s.name(u.Path), u.Min, u.Max, u.Priority, humanSize(u.Used), hits)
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
