package shell

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"goosefs/internal/client"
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
	all, err := confEntries(ctx, s)
	if err != nil {
		return err
	}
	key, unit, source := s.arg(0), s.flags.String("unit"), s.flags.Bool("source")
	if key == "" {
		if unit != "" {
			return usagef("--unit needs a key")
		}
		for _, e := range all.list {
			if err := printEntry(s, e, source); err != nil {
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
		return printEntry(s, e, source)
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

func printEntry(s *session, e conf.Entry, source bool) error {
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

func confEntries(ctx context.Context, s *session) (configuration, error) {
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
			return setLogLevel(ctx, s, c, list, level)
		},
	}
}

const masterHostname = "goosefs.master.hostname"

func bootstrapConfVerb() verb {
	return verb{
		name: "bootstrapConf", args: "<master hostname>",
		summary: "write a properties file that names the master, if there is none",
		about: "The file is " + conf.SiteFile + " in goosefs.conf.dir. If it exists, the property is added, unless it is there. " +
			"goosefs systemd render writes the files of a whole cluster.",
		examples: []string{"goosefs bootstrapConf master-1"},
		min:      1, max: 1,
		run: func(_ context.Context, s *session) error {
			host := s.arg(0)
			if host == "" || strings.ContainsAny(host, " \t\r\n:/=\\") {
				return usagef("%q is not a host name", host)
			}
			c, err := s.conf()
			if err != nil {
				return err
			}
			path := filepath.Join(c.String("goosefs.conf.dir"), conf.SiteFile)
			text, err := os.ReadFile(path)
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
			pairs, parsed := conf.ParseProperties(path, text)
			if parsed != nil {
				return parsed
			}
			for _, p := range pairs {
				switch {
				case p.Key != masterHostname:
				case p.Value == host:
					return s.printf("%s already has %s=%s\n", path, p.Key, p.Value)
				default:
					return &exit{code: exitFailure, text: path + " has " + p.Key + "=" + p.Value + " already, and was not changed: edit it"}
				}
			}
			if err := appendProperty(path, text, masterHostname+"="+host); err != nil {
				return err
			}
			return s.printf("%s has %s=%s\n", path, masterHostname, host)
		},
	}
}

// appendProperty adds a line to a file whose content is text.
func appendProperty(path string, text []byte, line string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	if len(text) > 0 && text[len(text)-1] != '\n' {
		line = "\n" + line
	}
	_, err = f.WriteString(line + "\n")
	return errors.Join(err, f.Close())
}

const pathConfExample = "goosefs fsadmin pathConf add --property goosefs.user.file.metadata.sync.interval=1min /data"

func pathConfNest() nest {
	return nest{"pathConf", "manage properties of clients for paths", []entry{
		pathConfAddVerb(), pathConfListVerb(), pathConfRemoveVerb(), pathConfShowVerb(),
	}, []string{pathConfExample}}
}

func pathConfAddVerb() verb {
	return verb{
		name: "add", args: "--property <key=value> <path>",
		summary: "set properties of clients for a path and all below it",
		about: "These can be set: goosefs.user.file.metadata.sync.interval, goosefs.user.file.readtype.default and goosefs.user.file.writetype.default. " +
			"The masters answer by them, so they hold for all clients that do not ask for something else.",
		examples: []string{pathConfExample},
		flags: func() []cli.Flag {
			return []cli.Flag{&cli.GenericFlag{Name: "property", Usage: "a property, `key=val`; may be repeated", Value: options{}}}
		},
		min: 1, max: 1,
		run: func(ctx context.Context, s *session) error {
			properties, _ := s.flags.Generic("property").(options)
			if len(properties) == 0 {
				return usagef("--property is missing")
			}
			return s.set(ctx, client.SettingsChange{Properties: properties}, "")
		},
	}
}

func pathConfRemoveVerb() verb {
	return verb{
		name: "remove", args: "[--keys <key,key…>] <path>",
		summary:  "remove properties of a path, all of them by default",
		examples: []string{"goosefs fsadmin pathConf remove --keys goosefs.user.file.readtype.default /data"},
		flags: func() []cli.Flag {
			return []cli.Flag{&cli.StringFlag{Name: "keys", Usage: "these only, `key,key…`"}}
		},
		min: 1, max: 1,
		run: func(ctx context.Context, s *session) error {
			path, settings, err := settingsOfArgument(ctx, s)
			if err != nil {
				return err
			}
			remove := strings.Split(s.flags.String("keys"), ",")
			if remove[0] == "" {
				remove = nil
				for _, one := range settings.List() {
					if one.GetPath() == path {
						remove = slices.Sorted(maps.Keys(one.GetProperties()))
					}
				}
			}
			return s.opened.ChangeSettings(ctx, path, client.SettingsChange{Remove: remove})
		},
	}
}

func pathConfListVerb() verb {
	return verb{
		name: "list", summary: "list the paths that have properties",
		examples: []string{"goosefs fsadmin pathConf list"},
		flags:    onlyJSON,
		run: func(ctx context.Context, s *session) error {
			return listPathsWith(ctx, s, "", "properties", func(properties map[string]string) (any, bool) {
				return properties, len(properties) > 0
			})
		},
	}
}

// listPathsWith lists the paths for whose properties there is a value, which JSON has under the given name.
func listPathsWith(ctx context.Context, s *session, heading, name string, value func(properties map[string]string) (any, bool)) error {
	c, err := s.cluster()
	if err != nil {
		return err
	}
	settings, err := c.PathSettings(ctx)
	if err == nil && !s.wantsJSON() {
		err = s.printf("%s", heading)
	}
	if err != nil {
		return err
	}
	for _, one := range settings.List() {
		v, has := value(one.GetProperties())
		switch {
		case !has:
		case s.wantsJSON():
			err = s.json(map[string]any{"path": one.GetPath(), name: v})
		default:
			err = s.printf("%s\n", s.name(one.GetPath()))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func pathConfShowVerb() verb {
	return verb{
		name: "show", args: "[--all] <path>",
		summary:  "print the properties that were set for a path, or with --all those that hold for it",
		examples: []string{"goosefs fsadmin pathConf show --all /data/a"},
		flags: func() []cli.Flag {
			return []cli.Flag{toggle("all", "include those of directories above it"), jsonFlag()}
		},
		min: 1, max: 1,
		run: func(ctx context.Context, s *session) error {
			path, settings, err := settingsOfArgument(ctx, s)
			if err != nil {
				return err
			}
			properties := settings.Of(path).Properties
			if !s.flags.Bool("all") {
				properties = nil
				for _, one := range settings.List() {
					if one.GetPath() == path {
						properties = one.GetProperties()
					}
				}
			}
			if s.wantsJSON() {
				return s.json(map[string]any{"path": path, "properties": properties})
			}
			for _, key := range slices.Sorted(maps.Keys(properties)) {
				s.printf("%s=%s\n", key, s.name(properties[key]))
			}
			return nil
		},
	}
}

func settingsOfArgument(ctx context.Context, s *session) (path string, settings client.PathSettings, err error) {
	if path, err = cleanPath(s.arg(0)); err != nil {
		return "", settings, err
	}
	c, err := s.cluster()
	if err == nil {
		settings, err = c.PathSettings(ctx)
	}
	return path, settings, err
}
