package shell

import (
	"context"
	"strings"

	"goosefs/internal/client"

	"github.com/urfave/cli/v2"
)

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
			path, settings, err := s.settingsOfArgument(ctx)
			if err != nil {
				return err
			}
			remove := strings.Split(s.flags.String("keys"), ",")
			if remove[0] == "" {
				remove = nil
				for _, one := range settings.List() {
					if one.GetPath() == path {
						remove = sortedNames(one.GetProperties())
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
			return s.listPathsWith(ctx, "", "properties", func(properties map[string]string) (any, bool) {
				return properties, len(properties) > 0
			})
		},
	}
}

// listPathsWith lists the paths for whose properties there is a value, which JSON has under the given name.
func (s *session) listPathsWith(ctx context.Context, heading, name string, value func(properties map[string]string) (any, bool)) error {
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
			path, settings, err := s.settingsOfArgument(ctx)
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
			for _, key := range sortedNames(properties) {
				s.printf("%s=%s\n", key, s.name(properties[key]))
			}
			return nil
		},
	}
}

func (s *session) settingsOfArgument(ctx context.Context) (path string, settings client.PathSettings, err error) {
	if path, err = cleanPath(s.arg(0)); err != nil {
		return "", settings, err
	}
	c, err := s.cluster()
	if err == nil {
		settings, err = c.PathSettings(ctx)
	}
	return path, settings, err
}
