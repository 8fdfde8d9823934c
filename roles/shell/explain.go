package shell

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"goosefs/internal/client"
	"goosefs/internal/secrets"
	"goosefs/roles/cmdline"
	"goosefs/roles/doctor"
)

func explainVerb() verb {
	return verb{
		name: "explain", args: "<path> ...",
		summary:  "tell where the bytes of a file are, how this host reads them, and what makes that slow",
		about:    "Of a directory it tells the same of all files below it together. Nothing is read or loaded.",
		examples: []string{"goosefs fs explain /data/a.gz", "goosefs fs explain --json /data"},
		flags:    onlyJSON,
		min:      1, max: -1,
		run: func(ctx context.Context, s *session) error {
			o, err := s.fresh(false)
			if err != nil {
				return err
			}
			host, err := s.here()
			if err != nil {
				return err
			}
			c, err := s.cluster()
			if err != nil {
				return err
			}
			workers, err := c.Workers(ctx)
			if err != nil {
				return err
			}
			live, _ := doctor.ByLife(workers)
			properties, err := s.conf()
			if err != nil {
				return err
			}
			near := hostsOn(properties.Node(), live)
			v := doctor.View{Here: func(other string) bool { return other == host || near[other] || s.env.isHere(other) }, Workers: len(live)}
			v.Worker = slices.ContainsFunc(live, func(w client.Worker) bool { return v.Here(w.Host) })
			return s.each(ctx, 0, func(path string) error {
				info, err := c.Stat(ctx, path, o)
				if err != nil {
					return err
				}
				var x doctor.Explanation
				if info.Dir {
					x, err = explainTree(ctx, c, v, info, o)
				} else {
					v.Direct, v.Directly = nil, false
					if v.Worker && info.Percent >= 100 && info.Length > 0 {
						v.Direct = c.Directly(ctx, info)
						v.Directly = v.Direct == nil
					}
					x = v.Explain(info)
				}
				if err != nil {
					return err
				}
				if s.wantsJSON() {
					return s.json(x)
				}
				return printExplanation(s, x)
			})
		},
	}
}

// hostsOn are the names of the workers that say they are on a host.
func hostsOn(node string, workers []client.Worker) map[string]bool {
	names := make(map[string]bool)
	for _, w := range workers {
		if node != "" && w.Node == node {
			names[w.Host] = true
		}
	}
	return names
}

// here is this host as workers and masters name it.
func (s *session) here() (string, error) {
	c, err := s.conf()
	if err != nil {
		return "", err
	}
	if host := c.String("goosefs.user.hostname"); host != "" {
		return host, nil
	}
	return s.env.hostname()
}

// explainTree tells of all files below a directory together.
func explainTree(ctx context.Context, c cluster, v doctor.View, dir client.Info, o client.StatOptions) (doctor.Explanation, error) {
	x := doctor.Explanation{Path: dir.Path, Source: secrets.MaskURI(dir.UFSPath), Ways: map[string]int64{}}
	v.Directly, v.Direct = false, nil // each file would have to be asked for
	err := visit(ctx, c, dir.Path, o, func(i client.Info) {
		if i.Dir || i.Symlink != "" {
			return
		}
		one := v.Explain(i)
		x.Files, x.Length = x.Files+1, x.Length+i.Length
		for way, n := range one.Ways {
			x.Ways[way] += n
		}
	})
	x.Why = v.Reasons(client.Info{Path: dir.Path, Length: x.Length, ReadPolicy: dir.ReadPolicy}, x)
	return x, err
}

func printExplanation(s *session, x doctor.Explanation) error {
	if x.ID == 0 {
		s.printf("%s: %s in %d files\n", s.name(x.Path), cmdline.HumanSize(x.Length), x.Files)
	} else {
		s.printf("%s: %s, version %s\n", s.name(x.Path), cmdline.HumanSize(x.Length), s.name(cmp.Or(x.Version, fmt.Sprint(x.ID))))
	}
	if x.Source != "" {
		s.printf("Source: %s\n", s.name(x.Source))
	}
	for _, way := range []string{doctor.WayDirect, doctor.WayHere, doctor.WayOther, doctor.WaySource} {
		if n := x.Ways[way]; n > 0 {
			s.printf("%s read %s\n", cmdline.HumanSize(n), way)
		}
	}
	if n := x.Ways[doctor.WayNowhere]; n > 0 {
		s.printf("%s cannot be read\n", cmdline.HumanSize(n))
	}
	if len(x.Blocks) > 0 {
		table := [][]string{{"Blocks", "Bytes", "Cached by", "Read on this host"}}
		for _, b := range x.Blocks {
			blocks := fmt.Sprint(b.First)
			if b.Last > b.First {
				blocks += "-" + fmt.Sprint(b.Last)
			}
			table = append(table, []string{blocks, cmdline.HumanSize(b.Bytes), cmp.Or(strings.Join(b.Workers, ", "), "nobody"), b.Read})
		}
		s.printColumns(table, make([]int, 4))
	}
	if len(x.Why) == 0 {
		return s.printf("Nothing makes reads slow.\n")
	}
	for _, w := range x.Why {
		s.printf("%s\n    %s\n", cmdline.OneLine(w.Reason), cmdline.OneLine(w.Remedy))
	}
	return nil
}
