package shell

import (
	"context"
	"strings"
	"time"

	"goosefs/internal/conf"

	"github.com/urfave/cli/v2"
)

func getConfVerb() verb {
	return verb{
		name: "getConf", args: "[--master] [--source] [--unit <unit>] [--json] [key]",
		summary: "print the configuration, or one property of it",
		about:   "Without a key it prints all properties. Secret values are shown as ******.",
		examples: []string{"goosefs getConf goosefs.master.rpc.port", "goosefs getConf --source",
			"goosefs getConf --unit KB goosefs.user.block.size.bytes.default"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				toggle("master", "print the configuration of the leading master"),
				toggle("source", "print the source of each value"),
				jsonFlag(),
				&cli.StringFlag{Name: "unit", Usage: "print a size in B, KB, MB, GB, TB or PB, or a time in MS, S, M, H or D"},
			}
		},
		max: 1,
		run: runGetConf,
	}
}

func runGetConf(ctx context.Context, s *session) error {
	all, err := s.entries(ctx)
	if err != nil {
		return err
	}
	key, unit, source := s.arg(0), s.flags.String("unit"), s.flags.Bool("source")
	if key == "" {
		if unit != "" {
			return usagef("--unit needs a key")
		}
		for _, e := range all.list {
			if err := s.printEntry(e, source); err != nil {
				return err
			}
		}
		return nil
	}
	e, ok := all.lookup(key)
	switch {
	case !ok:
		return unknownKey(all.list, key)
	case s.wantsJSON():
		return s.printEntry(e, source)
	case source:
		return s.printf("%s\n", e.Source)
	case unit == "" || e.Value == "" || e.Secret:
		return s.printf("%s\n", e.Shown())
	}
	n, err := inUnit(e.Value, unit)
	if err != nil {
		return usagef("%s: %v", key, err)
	}
	return s.printf("%d\n", n)
}

func (s *session) printEntry(e conf.Entry, source bool) error {
	switch {
	case s.wantsJSON():
		return s.json(map[string]string{"key": e.Name, "value": e.Shown(), "source": e.Source})
	case source:
		return s.printf("%s=%s (%s)\n", e.Name, e.Shown(), e.Source)
	}
	return s.printf("%s=%s\n", e.Name, e.Shown())
}

// configuration is what getConf prints, here or on a master.
type configuration struct {
	list   []conf.Entry
	lookup func(name string) (conf.Entry, bool)
}

func (s *session) entries(ctx context.Context) (configuration, error) {
	if !s.flags.Bool("master") {
		c, err := s.conf()
		if err != nil {
			return configuration{}, err
		}
		return configuration{c.All(), c.Lookup}, nil
	}
	c, err := s.cluster()
	if err != nil {
		return configuration{}, err
	}
	leader, err := c.Leader(ctx)
	if err != nil {
		return configuration{}, err
	}
	p, err := c.Process(ctx, leader)
	if err != nil {
		return configuration{}, err
	}
	var all configuration
	byName := make(map[string]conf.Entry)
	for _, x := range p.Properties {
		e := conf.Entry{Name: x.Name, Value: x.Value, Source: x.Source}
		all.list = append(all.list, e)
		byName[x.Name] = e
	}
	all.lookup = func(name string) (conf.Entry, bool) {
		if e, ok := conf.Defaults().Lookup(name); ok { // an alias, perhaps
			name = e.Name
		}
		e, ok := byName[name]
		return e, ok
	}
	return all, nil
}

func unknownKey(all []conf.Entry, key string) error {
	var names []string
	for _, e := range all {
		names = append(names, e.Name)
	}
	if near := conf.Nearest(key, names); near != "" {
		return usagef("%s is not a valid configuration key; did you mean %s?", key, near)
	}
	return usagef("%s is not a valid configuration key", key)
}

// inUnit converts a size or a time, rounding down.
func inUnit(value, unit string) (int64, error) {
	sizes := map[string]int64{"B": 1, "KB": 1 << 10, "MB": 1 << 20, "GB": 1 << 30, "TB": 1 << 40, "PB": 1 << 50}
	times := map[string]time.Duration{"MS": time.Millisecond, "S": time.Second, "M": time.Minute, "H": time.Hour, "D": 24 * time.Hour}
	unit = strings.ToUpper(unit)
	if n, ok := sizes[unit]; ok {
		bytes, err := conf.ParseSize(value)
		return bytes / n, err
	}
	if n, ok := times[unit]; ok {
		d, err := conf.ParseDuration(value)
		return int64(d / n), err
	}
	return 0, usagef("unit %q is not valid; one of B, KB, MB, GB, TB, PB, MS, S, M, H, D", unit)
}
