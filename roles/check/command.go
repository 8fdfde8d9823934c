// Package check tries an under file system before it is mounted: whether it does what masters and workers ask of one, and how
// fast it is.
package check

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/conf"
	"goosefs/ufs"
	"goosefs/ufs/contract"

	"github.com/urfave/cli/v2"
)

// Deps is what the commands need of the program that they are part of.
type Deps struct {
	// Open opens the under file system at a URI.
	Open func(uri string, options map[string]string) (u ufs.UFS, kind string, err error)
	// Options are the mount options that the configuration has for all under file systems.
	Options func(*cli.Context) (map[string]string, error)
}

// Commands are those that try an under file system, by the names that GooseFS 1.x gave them.
func Commands(d Deps) []*cli.Command {
	return []*cli.Command{testsCommand(d, "runUfsTests", "s3://bucket/folder", "check"), testsCommand(d, "runHdfsMountTests", "hdfs://namenode:8020/tmp"), speedCommand(d)}
}

const optionFlag = "option"

func flags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "path", Usage: "a `URI`, as goosefs fs mount takes it"},
		&cli.StringFlag{Name: "endpoint-url", Usage: "the `URL` of the store"},
		&cli.StringFlag{Name: "region", Usage: "the `region` of the bucket"},
		&cli.StringFlag{Name: "profile", Usage: "take keys and settings from this `profile` in ~/.aws"},
		&cli.StringSliceFlag{Name: optionFlag, Usage: "a mount option, `key=val`; may be repeated"},
	}
}

func testsCommand(d Deps, name, example string, aliases ...string) *cli.Command {
	return &cli.Command{
		Name:      name,
		Aliases:   aliases,
		Usage:     "check that a source does all that goosefs depends on" + strings.Join(append([]string{""}, aliases...), "; also: goosefs "),
		UsageText: "goosefs " + name + " URI [--endpoint-url URL] [--region REGION] [--profile PROFILE] [--option key=val]... [--test NAME] [--json]",
		Description: "It reads, writes, lists, renames and removes, and in a bucket tries each condition, parts, copies, pages, metadata and versions. It prints\n" +
			"what it finds, what that means, and how to fix it. It writes about 25 MB into a new folder, which it removes, also after Ctrl-C. With\n" +
			"credentials that only read, it only reads. No cluster is needed. The exit code is 1 if a check fails, and 0 with warnings.\n\n" +
			"Examples:\n  goosefs " + name + " " + example,
		Flags: append(flags(), &cli.StringFlag{Name: "test", Usage: "run only the check of this `name`"},
			&cli.BoolFlag{Name: "json", Usage: "print a report in JSON, without secrets", DisableDefaultText: true}),
		Action: d.check,
	}
}

func (d Deps) check(c *cli.Context) error {
	s, err := d.openSource(c)
	if err != nil {
		return err
	}
	defer s.close()
	e := newExamination(s.u, func(dir string) (ufs.UFS, error) {
		u, _, err := d.Open(strings.TrimSuffix(s.uri, "/")+"/"+dir, s.options)
		return u, err
	})
	chosen := e.checks()
	if one := c.String("test"); one != "" {
		if chosen = slices.DeleteFunc(chosen, func(check ufs.Check) bool { return check.Name != one }); len(chosen) == 0 {
			return cli.Exit(fmt.Sprintf("%s: there is no test %q; one of %s", c.Command.Name, one, names(e.checks())), 2)
		}
	}
	ctx, stop := signal.NotifyContext(c.Context, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	r := newReport(s.uri, s.kind, e.run(ctx, chosen), s.secrets())
	r.Interrupted = ctx.Err() != nil
	write := r.writeTable
	if c.Bool("json") {
		write = r.writeJSON
	}
	if err := write(c.App.Writer); err != nil {
		return cli.Exit(err.Error(), 1)
	}
	if r.Failed > 0 || r.Interrupted {
		return cli.Exit("", 1)
	}
	return nil
}

func speedCommand(d Deps) *cli.Command {
	return &cli.Command{
		Name:      "runUfsIOTest",
		Usage:     "measure how fast an under file system is written and read",
		UsageText: "goosefs runUfsIOTest --path URI [--option key=val]... [--io-size SIZE] [--threads N]",
		Description: "Each thread writes a file, and then reads it. The files are removed. Speeds are MiB per second. It measures this host:\n" +
			"run it on several at once to measure what they get together.\n\n" +
			"Examples:\n  goosefs runUfsIOTest --path /srv/data --io-size 1GB --threads 8",
		Flags: append(flags(),
			&cli.StringFlag{Name: "io-size", Value: "4G", Usage: "the size of each file"},
			&cli.IntFlag{Name: "threads", Value: 4, Usage: "the number of threads"},
			&cli.BoolFlag{Name: "cluster", Usage: "not supported", DisableDefaultText: true},
			&cli.IntFlag{Name: "cluster-limit", Usage: "not supported"}),
		Action: func(c *cli.Context) error {
			size, err := conf.ParseSize(c.String("io-size"))
			switch {
			case err != nil:
				return cli.Exit("runUfsIOTest: --io-size: "+err.Error(), 2)
			case c.Args().Present():
				return cli.Exit("runUfsIOTest: name an under file system by --path\nUsage: "+c.Command.UsageText, 2)
			case size < 1 || c.Int("threads") < 1:
				return cli.Exit("runUfsIOTest: --io-size and --threads begin with 1", 2)
			case c.Bool("cluster"):
				return cli.Exit("runUfsIOTest: --cluster is not supported: run the command on each worker's host", 2)
			}
			return d.within(c, func(ctx context.Context, u ufs.UFS, dir string) error {
				if dir == "" {
					return fmt.Errorf("%s is read-only", c.String("path"))
				}
				out := json.NewEncoder(c.App.Writer)
				out.SetIndent("", "  ")
				s := measure(ctx, u, dir, size, c.Int("threads"))
				if err := errors.Join(ctx.Err(), out.Encode(s)); err != nil {
					return err
				}
				if len(s.Errors) > 0 {
					return cli.Exit("", 1)
				}
				return nil
			})
		},
	}
}

// source is the under file system that a command names.
type source struct {
	u         ufs.UFS
	uri, kind string
	options   map[string]string
}

// openSource opens what the argument or --path names. Flags may follow the argument.
func (d Deps) openSource(c *cli.Context) (s source, err error) {
	usage := cli.Exit(c.Command.Name+": name one source\nUsage: "+c.Command.UsageText, 2)
	if s.uri = c.String("path"); c.Args().Present() {
		if s.uri != "" {
			return s, usage
		}
		s.uri = c.Args().First()
		if err := parseTrailing(c); err != nil {
			return s, cli.Exit(c.Command.Name+": "+err.Error()+"\nUsage: "+c.Command.UsageText, 2)
		}
	}
	if s.uri == "" {
		return s, usage
	}
	if info, err := os.Stat(s.uri); err == nil && info.IsDir() {
		s.uri, _ = filepath.Abs(s.uri) // without a working directory it is refused below
	}
	if s.options, err = d.Options(c); err != nil {
		return s, cli.Exit(err.Error(), 1)
	}
	for _, name := range []string{"endpoint-url", "region", "profile"} {
		if !c.IsSet(name) {
			continue
		}
		more, _, err := ufs.ExpandShortOptions(s.uri, strings.TrimSuffix(name, "-url"), c.String(name))
		if err != nil {
			return s, cli.Exit(fmt.Sprintf("%s: --%s: %v", c.Command.Name, name, err), 2)
		}
		maps.Copy(s.options, more)
	}
	for _, pair := range c.StringSlice(optionFlag) {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return s, cli.Exit(fmt.Sprintf("%s: --option %s: write key=val", c.Command.Name, key), 2)
		}
		s.options[key] = value
	}
	if s.u, s.kind, err = d.Open(s.uri, s.options); err != nil {
		return s, cli.Exit(err.Error(), 1)
	}
	return s, nil
}

// parseTrailing sets the flags that follow the first argument, which the library leaves alone.
func parseTrailing(c *cli.Context) error {
	set := flag.NewFlagSet(c.Command.Name, flag.ContinueOnError)
	set.SetOutput(io.Discard)
	for _, f := range c.Command.Flags {
		name, declare := f.Names()[0], set.Func
		if _, toggle := f.(*cli.BoolFlag); toggle {
			declare = set.BoolFunc
		}
		declare(name, "", func(value string) error { return c.Set(name, value) })
	}
	if err := set.Parse(c.Args().Tail()); err != nil || set.NArg() == 0 {
		return err
	}
	return errors.New("name one source")
}

func (s source) close() {
	if closer, ok := s.u.(io.Closer); ok {
		closer.Close()
	}
}

// secrets returns the values of options and variables that must not be shown.
func (s source) secrets() (values []string) {
	const shortest = 6 // masking less would garble all texts
	all := maps.Clone(s.options)
	for _, variable := range os.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		all[name] = value
	}
	for name, value := range all {
		if len(value) >= shortest && conf.IsSecret(name) {
			values = append(values, value)
		}
	}
	return values
}

// within opens the under file system, and runs do in a new folder of it, which is removed. The folder is "" where nothing can be
// written.
func (d Deps) within(c *cli.Context, do func(ctx context.Context, u ufs.UFS, dir string) error) error {
	s, err := d.openSource(c)
	if err != nil {
		return err
	}
	defer s.close()
	u := s.u
	ctx, stop := signal.NotifyContext(c.Context, syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	dir := ufs.CheckDirPrefix + rand.Text()
	switch _, err := makeDir(ctx, u, dir); {
	case ufs.Errno(err) == syscall.EROFS:
		dir = ""
	case err != nil:
		return cli.Exit(err.Error(), 1)
	}
	err = do(ctx, u, dir)
	if dir != "" {
		err = errors.Join(err, contract.RemoveAll(context.WithoutCancel(ctx), u, dir))
	}
	var coder cli.ExitCoder
	if err == nil || errors.As(err, &coder) {
		return err
	}
	return cli.Exit(err.Error(), 1)
}
