package shell

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"goosefs/roles/cmdline"

	"github.com/urfave/cli/v2"
)

// A verb is one command: what it is called, what it takes, what it says of itself, and what it does.
type verb struct {
	name     string
	aliases  []string          // other names that people type
	parent   string            // the words before the name; set when the commands are put together
	args     string            // flags and arguments, as the usage line shows them
	summary  string            // one line
	about    string            // more of it, may be empty
	examples []string          // whole command lines
	lookup   func(env) string  // what follows them, to look things up; nil for nothing
	flags    func() []cli.Flag // fresh ones for each run; nil for none
	min, max int               // number of arguments; a negative max is any number
	fails    int               // exit code of a failure; 255 by default
	hidden   bool              // it is in no list of commands
	raw      bool              // its words are not parsed: it takes any
	run      func(ctx context.Context, s *session) error
}

// An entry is a verb or a nest of them.
type entry interface {
	command(e env, parent string) *cli.Command
}

func (v verb) path() string { return v.parent + " " + v.name }

func (v verb) usageLine() string { return strings.TrimSpace("Usage: " + v.path() + " " + v.args) }

func (v verb) failCode() int {
	if v.fails != 0 {
		return v.fails
	}
	return exitFailure
}

// allFlags are those of the verb and --help.
func (v verb) allFlags() []cli.Flag {
	var flags []cli.Flag
	if v.flags != nil {
		flags = v.flags()
	}
	return append(flags, toggle("help", "show this text"))
}

// command leaves the flags to run, because urfave/cli stops at the first argument and keeps -h for itself.
func (v verb) command(e env, parent string) *cli.Command {
	v.parent = parent
	about := describe(v.about, v.examples)
	if v.lookup != nil {
		about = strings.TrimSpace(about + "\n\n" + v.lookup(e))
	}
	return &cli.Command{
		Name: v.name, Aliases: v.aliases, HelpName: helpName(parent, v.name), Usage: v.summary, UsageText: strings.TrimSpace(v.path() + " " + v.args),
		Description:     about,
		Flags:           v.allFlags(),
		SkipFlagParsing: true,
		HideHelp:        true,
		Hidden:          v.hidden,
		Action:          func(c *cli.Context) error { return exitOf(v.start(c, e), v) },
	}
}

// helpName is the whole name of a command. To those of the program itself urfave/cli adds the program's.
func helpName(parent, name string) string {
	if parent == "goosefs" {
		return ""
	}
	return parent + " " + name
}

// start parses the command line, runs the verb, and flushes what it printed, whether it failed or not.
func (v verb) start(c *cli.Context, e env) error {
	flags, err := v.parse(c)
	if err != nil {
		return err
	}
	if flags.Bool("help") {
		cli.HelpPrinter(c.App.Writer, cli.CommandHelpTemplate, c.Command)
		return nil
	}
	if err := v.checkCount(flags.Args().Len()); err != nil {
		return err
	}
	// The first signal ends the command in order, so that it can tidy up; a second one kills.
	ctx, stop := signal.NotifyContext(c.Context, syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop)
	s := newSession(flags, e)
	if v.parent == "goosefs fs" {
		s.env, s.loaded = e.forJob(), nil
		err = s.redirect(ctx, v.name)
	}
	if err == nil {
		err = v.run(ctx, s)
	}
	if unwritten := s.close(); unwritten != nil {
		return unwritten
	}
	return err
}

// parse gives a context with the verb's own flags and arguments.
func (v verb) parse(c *cli.Context) (*cli.Context, error) {
	flags := v.allFlags()
	set := flag.NewFlagSet(v.name, flag.ContinueOnError)
	set.SetOutput(io.Discard)
	for _, f := range flags {
		if err := f.Apply(set); err != nil {
			return nil, err
		}
	}
	args, err := c.Args().Slice(), error(nil)
	if !v.raw {
		args, err = cmdline.ReorderFlags(flags, args)
	} else if !slices.Contains([]string{"-h", "-help", "--help"}, c.Args().First()) {
		args = append([]string{"--"}, args...)
	}
	if err != nil {
		return nil, &usageError{err.Error()}
	}
	switch err := set.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		set.Set("help", "true") // -h, of a command that has no such flag
	case err != nil:
		return nil, &usageError{err.Error()}
	}
	shareNames(flags, set)
	parsed := cli.NewContext(c.App, set, c)
	parsed.Command = c.Command
	return parsed, nil
}

func (v verb) checkCount(n int) error {
	switch {
	case n < v.min && v.min == v.max, v.max >= 0 && n > v.max && v.min == v.max:
		return usagef("Command %s takes %d arguments, not %d", v.name, v.min, n)
	case n < v.min:
		return usagef("Command %s requires at least %d arguments, not %d", v.name, v.min, n)
	case v.max >= 0 && n > v.max:
		return usagef("Command %s requires at most %d arguments, not %d", v.name, v.max, n)
	}
	return nil
}

// describe is the long part of a help text.
func describe(about string, examples []string) string {
	text := "Examples:\n   " + strings.Join(examples, "\n   ")
	if about != "" {
		text = about + "\n\n" + text
	}
	return text
}

// A nest is a command that does nothing but hold others.
type nest struct {
	name, summary string
	entries       []entry
	examples      []string
}

func (n nest) command(e env, parent string) *cli.Command {
	return group(e, parent, n.name, n.summary, n.entries, n.examples...)
}

// groupTemplate is urfave/cli's, without categories.
const groupTemplate = `NAME:
   {{template "helpNameTemplate" .}}

USAGE:
   {{template "usageTemplate" .}}

DESCRIPTION:
   {{template "descriptionTemplate" .}}

COMMANDS:{{template "visibleCommandTemplate" .}}
`

// group puts entries under a common word and adds help to them.
func group(e env, parent, name, summary string, entries []entry, examples ...string) *cli.Command {
	path := parent + " " + name
	c := &cli.Command{
		Name: name, HelpName: helpName(parent, name), Usage: summary, UsageText: path + " <command> [options] [arguments]",
		Description: describe(path+" help <command>, or --help after a command, shows its usage.", examples),
		// Words that are no command come to the action as they are.
		SkipFlagParsing: true,
		HideHelp:        true,
	}
	for _, x := range entries {
		c.Subcommands = append(c.Subcommands, x.command(e, path))
	}
	c.Subcommands = append(c.Subcommands, helpVerb(c, path).command(e, path))
	c.Action = func(ctx *cli.Context) error {
		word := ctx.Args().First()
		switch word {
		case "--help", "-help", "-h":
			cli.HelpPrinter(ctx.App.Writer, groupTemplate, c)
			return nil
		case "":
			cli.HelpPrinter(ctx.App.ErrWriter, groupTemplate, c)
			return &exit{code: exitFailure}
		}
		return &exit{code: exitFailure, text: unknownCommand(c, word)}
	}
	return c
}

// unknownCommand words what to say of a word that is no command of c.
func unknownCommand(c *cli.Command, word string) string {
	text := fmt.Sprintf("%s is an unknown command.", cmdline.OneLine(word))
	if near := cmdline.Meant(word, c.Subcommands); near != "" {
		text += fmt.Sprintf(" Did you mean %s?", near)
	}
	return text + "\nUsage: " + c.UsageText
}

// toggle is a flag that is on when it is there.
func toggle(name, usage string) cli.Flag {
	return &cli.BoolFlag{Name: name, Usage: usage, DisableDefaultText: true}
}

// shareNames gives the value of a flag to all of its names: urfave/cli does so only for flags that it parses itself.
func shareNames(flags []cli.Flag, set *flag.FlagSet) {
	given := make(map[string]string)
	set.Visit(func(f *flag.Flag) { given[f.Name] = f.Value.String() })
	for _, f := range flags {
		if _, shared := f.(*cli.GenericFlag); shared {
			continue // all names have one value as it is
		}
		for _, name := range f.Names() {
			value, ok := given[name]
			for _, other := range f.Names() {
				if ok && other != name {
					set.Set(other, value)
				}
			}
		}
	}
}
