// Package cmdline has what all subcommands share of the command line: the order of flags and arguments, the correction of
// mistyped words, and the form in which names and numbers are printed.
//
// urfave/cli v2 takes every word after the first argument for an argument, but users write flags anywhere. [ReorderFlags] is
// the one place that makes up for that, and [FlagsFirst] applies it to a whole command line.
package cmdline

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"goosefs/internal/conf"

	"github.com/urfave/cli/v2"
)

// SplitProperties takes every -Dkey=value out of a command line, wherever it stands before a "--". props are as they
// were written, -D and all, in their order.
func SplitProperties(args []string) (rest, props []string) {
	for i, arg := range args {
		if arg == "--" {
			return append(rest, args[i:]...), props
		}
		if strings.HasPrefix(arg, "-D") && strings.Contains(arg, "=") {
			props = append(props, arg)
			continue
		}
		rest = append(rest, arg)
	}
	return rest, props
}

// FlagsFirst puts the flags of the command in args before its arguments: urfave/cli would run "formatMaster all -s" without -s.
// Commands that parse their flags themselves are left alone. args start with the program's name.
func FlagsFirst(commands []*cli.Command, args []string) ([]string, error) {
	return flagsFirst("", commands, args)
}

// flagsFirst descends to the command. args start with the word before the command; path is the words before that one.
func flagsFirst(path string, commands []*cli.Command, args []string) ([]string, error) {
	if len(args) < 2 {
		return args, nil
	}
	path = strings.TrimSpace(path + " " + filepath.Base(args[0]))
	i := slices.IndexFunc(commands, func(c *cli.Command) bool { return c.HasName(args[1]) })
	if i < 0 || commands[i].SkipFlagParsing {
		return args, nil
	}
	c := commands[i]
	var rest []string
	var err error
	if len(c.Subcommands) > 0 {
		rest, err = flagsFirst(path, c.Subcommands, args[1:])
	} else if rest, err = ReorderFlags(append(slices.Clip(c.Flags), cli.HelpFlag), args[2:]); err != nil {
		err = cli.Exit(fmt.Sprintf("%s %s: %v\nUsage: %s", path, c.Name, err, c.UsageText), 2)
	} else {
		if asksHelp(rest) {
			rest = []string{"--help"} // with arguments, urfave/cli looks for help about them
		}
		rest = append([]string{args[1]}, rest...)
	}
	return append([]string{args[0]}, rest...), err
}

// asksHelp looks among the flags, which end at "--".
func asksHelp(args []string) bool {
	flags := args[:slices.Index(args, "--")]
	return slices.ContainsFunc(flags, func(word string) bool { return slices.Contains([]string{"-h", "--h", "-help", "--help"}, word) })
}

// ReorderFlags puts flags before arguments and "--" between them, as the standard library's parser wants them, because
// users write them in any order: load /data --local. Flags may have one dash or two; several of one letter may be
// written as one word, ls -Rh. What follows "--" is never a flag. A flag that there is not is an error that names the
// nearest one.
func ReorderFlags(flags []cli.Flag, args []string) ([]string, error) {
	takesValue := map[string]bool{}
	var names []string
	for _, f := range flags {
		documented, ok := f.(cli.DocGenerationFlag)
		for _, name := range f.Names() {
			takesValue[name] = ok && documented.TakesValue()
			names = append(names, name)
		}
	}
	var ordered, rest []string
	for i := 0; i < len(args); i++ {
		arg := args[i]
		if arg == "--" {
			rest = append(rest, args[i+1:]...)
			break
		}
		if len(arg) < 2 || arg[0] != '-' {
			rest = append(rest, arg)
			continue
		}
		name, _, inOne := strings.Cut(strings.TrimPrefix(arg[1:], "-"), "=")
		value, known := takesValue[name]
		switch {
		case known && value && !inOne && i+1 == len(args):
			return nil, fmt.Errorf("flag %s needs a value", arg)
		case known && value && !inOne:
			ordered = append(ordered, arg, args[i+1])
			i++
		case known, name == "h":
			ordered = append(ordered, arg)
		default:
			letters, err := splitLetters(arg, takesValue)
			if err != nil {
				return nil, unknownFlag(arg, name, names)
			}
			ordered = append(ordered, letters...)
		}
	}
	return append(append(ordered, "--"), rest...), nil
}

var errNoLetters = errors.New("not a word of one-letter flags")

// splitLetters makes -R -h of -Rh.
func splitLetters(arg string, takesValue map[string]bool) ([]string, error) {
	var letters []string
	for _, letter := range arg[1:] {
		value, known := takesValue[string(letter)]
		if !known || value {
			return nil, errNoLetters
		}
		letters = append(letters, "-"+string(letter))
	}
	return letters, nil
}

func unknownFlag(arg, name string, names []string) error {
	dashes := func(name string) string {
		if len(name) == 1 {
			return "-" + name
		}
		return "--" + name
	}
	if near := conf.Nearest(name, names); near != "" {
		return fmt.Errorf("unknown flag %s; did you mean %s?", OneLine(arg), dashes(near))
	}
	return fmt.Errorf("unknown flag %s", OneLine(arg))
}

// destructive are the commands that delete data or give up a member of the cluster.
func destructive() []string {
	return []string{"formatMaster", "formatJournal", "formatWorker", "format", "formatMasters", "formatWorkers", "rm", "delete", "remove"}
}

// Below finds a command that stands behind another one: "fs ls" for ls. It is "" where there is none.
func Below(word string, commands []*cli.Command) string {
	for _, group := range commands {
		if group.Hidden {
			continue
		}
		for _, c := range group.Subcommands {
			if c.HasName(word) && word != "help" {
				return group.Name + " " + word
			}
		}
	}
	return ""
}

// Meant is the command that a mistyped word most likely means, "" when none is near. It is never a destructive one:
// people repeat what a program proposes without a second look.
func Meant(word string, commands []*cli.Command) string {
	var names []string
	for _, c := range commands {
		names = append(names, c.Name)
	}
	near := conf.Nearest(word, names)
	if slices.Contains(destructive(), near) {
		return ""
	}
	return near
}
