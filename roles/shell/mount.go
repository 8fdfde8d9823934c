package shell

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"strings"
	"syscall"
	"unicode/utf8"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/secrets"

	"github.com/urfave/cli/v2"
)

func mountVerb() verb {
	return verb{
		name: "mount", args: "[--readonly] [--shared] [--option <key=val>] <path> <ufsURI>",
		summary: "mount an under file system at a path, or list what is mounted",
		about:   "Without arguments it lists the mounts. Option values that look secret are shown as ******. After a mount it names the workers that cannot read the source.",
		examples: []string{"goosefs fs mount", "goosefs fs mount --readonly /hbase https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/",
			"goosefs fs mount --endpoint-url http://store:9000 --store-credentials /data s3://bucket/prefix",
			"goosefs fs mount --option goosefs.underfs.web.connnection.timeout=10s /data http://example.org/data/"},
		flags: func() []cli.Flag {
			return append([]cli.Flag{
				jsonFlag(),
				toggle("readonly", "mount read-only"),
				toggle("shared", "let all users of the cluster access it"),
				&cli.GenericFlag{Name: "option", Usage: "a property of this mount, `key=val`; may be repeated", Value: options{}},
			}, sourceFlags()...)
		},
		lookup: func(e env) string { return e.mountOptions },
		max:    2,
		run:    runMount,
	}
}

func runMount(ctx context.Context, s *session) error {
	if s.flags.NArg() == 1 {
		return usagef("Command mount takes 0 or 2 arguments, not 1")
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	if s.flags.NArg() == 0 {
		mounts, err := c.Mounts(ctx)
		if err != nil {
			return err
		}
		if !s.wantsJSON() {
			s.printMounts(mounts)
			return nil
		}
		for _, m := range mounts {
			if err := s.json(jsonOfMount(m)); err != nil {
				return err
			}
		}
		return nil
	}
	at, err := cleanPath(s.arg(0))
	if err != nil && strings.HasPrefix(s.arg(1), "/") {
		return usagef("the path comes first: goosefs fs mount %s %s", s.arg(1), secrets.MaskURI(s.arg(0)))
	}
	if err != nil {
		return err
	}
	given, err := s.sourceOptions(ctx, s.arg(1))
	if err != nil {
		return err
	}
	if s.flags.Bool("store-credentials") {
		maps.DeleteFunc(given, func(_, value string) bool { return value == "" })
	}
	o := client.MountOptions{ReadOnly: s.flags.Bool("readonly"), Shared: s.flags.Bool("shared"), Options: given}
	if err := c.Mount(ctx, at, s.arg(1), o); err != nil {
		return mountRemedy(err, at, s.arg(1))
	}
	defer s.warnOfWorkers(ctx, c, at)
	return s.sayf("Mounted %s at %s\n", s.name(secrets.MaskURI(s.arg(1))), s.name(at))
}

// mountRemedy adds to an error what to do about it.
func mountRemedy(err error, at, ufs string) error {
	var failed *fs.PathError
	errors.As(err, &failed)
	if errnoOf(err) != syscall.ENOENT {
		return err
	}
	switch {
	case failed != nil && failed.Path == path.Dir(at):
		return fmt.Errorf("%w Make it: goosefs fs mkdir %s", err, failed.Path)
	case strings.HasPrefix(ufs, "/"):
		return fmt.Errorf("%w; the folder must be on the hosts of masters and workers", err)
	}
	return err
}

// printMounts prints the mount table. Fluid takes the third word of a line for the path.
func (s *session) printMounts(mounts []client.MountPoint) {
	var widestUFS, widestPath int
	for i := range mounts {
		mounts[i].UFS = s.name(secrets.MaskURI(mounts[i].UFS))
		mounts[i].Path = s.name(mounts[i].Path)
		widestUFS, widestPath = max(widestUFS, utf8.RuneCountInString(mounts[i].UFS)), max(widestPath, utf8.RuneCountInString(mounts[i].Path))
	}
	no := func(yes bool) string {
		if yes {
			return ""
		}
		return "not "
	}
	for _, m := range mounts {
		s.printf("%-*s  on  %-*s  (%s, capacity=%s, used=%s, %sread-only, %sshared, properties=%s)\n", widestUFS, m.UFS, widestPath, m.Path,
			m.Type, humanSize(m.Capacity), humanSize(m.Used), no(m.ReadOnly), no(m.Shared), propertiesText(m.Options))
	}
}

// propertiesText is {k=v, l=w}, with secrets masked.
func propertiesText(properties map[string]string) string {
	var pairs []string
	for _, name := range sortedNames(properties) {
		value := properties[name]
		if conf.IsSecret(name) {
			value = "******"
		}
		pairs = append(pairs, name+"="+oneLine(value))
	}
	return "{" + strings.Join(pairs, ", ") + "}"
}

// options gathers --option key=val.
type options map[string]string

// Set takes the first = for the end of the key: values have more of them.
func (o options) Set(pair string) error {
	key, value, ok := strings.Cut(pair, "=")
	if !ok || key == "" {
		return errors.New("it is not key=val")
	}
	o[key] = value
	return nil
}

// String is empty, as the default is.
func (o options) String() string { return "" }
