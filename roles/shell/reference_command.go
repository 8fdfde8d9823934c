package shell

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v2"
)

// FORMERLY Package reference makes manual pages and completion for shells of the program's own commands.

// ReferenceCommands are `goosefs man` and `goosefs completion`, which describe the whole program that they are part of.
func ReferenceCommands() []*cli.Command {
	return []*cli.Command{{
		Name:      "man",
		Usage:     "print a manual page, or write all of them",
		UsageText: "goosefs man [COMMAND] | goosefs man --out DIR",
		Description: "The packages of goosefs have the pages.\n\nExamples:\n  goosefs man fs | man -l -\n" +
			"  goosefs man --out /usr/local/share/man/man1",
		Flags: []cli.Flag{&cli.StringFlag{Name: "out", Usage: "the folder to write all pages to"}},
		Action: func(c *cli.Context) error {
			pages := manual(c.App)
			if dir := c.String("out"); dir != "" {
				err := os.MkdirAll(dir, 0o755)
				for name, text := range pages {
					err = errors.Join(err, os.WriteFile(filepath.Join(dir, name+".1"), []byte(text), 0o644))
				}
				if err != nil {
					return cli.Exit(err.Error(), 1)
				}
				return nil
			}
			text, ok := pages[strings.Join(append([]string{"goosefs"}, c.Args().Slice()...), "-")]
			if !ok {
				return cli.Exit(fmt.Sprintf("man: no page of %q; there is one of each command that goosefs --help lists", strings.Join(c.Args().Slice(), " ")), 2)
			}
			_, err := fmt.Fprint(c.App.Writer, text)
			return err
		},
	}, {
		Name:      "completion",
		Usage:     "print the script that completes command lines in a shell",
		UsageText: "goosefs completion bash|zsh|fish",
		Description: "The packages of goosefs have the scripts.\n\nExamples:\n  source <(goosefs completion bash)\n" +
			"  goosefs completion fish > ~/.config/fish/completions/goosefs.fish",
		Action: func(c *cli.Context) error {
			script, ok := map[string]func([]place) string{"bash": bash, "zsh": zsh, "fish": fish}[c.Args().First()]
			if !ok || c.NArg() != 1 {
				return cli.Exit("completion: write bash, zsh or fish", 2)
			}
			_, err := fmt.Fprint(c.App.Writer, script(places(c.App)))
			return err
		},
	}}
}

// visible are the commands that the help lists.
func visible(commands []*cli.Command) []*cli.Command {
	var shown []*cli.Command
	for _, c := range commands {
		if !c.Hidden && c.Name != "help" {
			shown = append(shown, c)
		}
	}
	return shown
}

// documentedFlag is a flag as it is typed, and what it does.
type documentedFlag struct{ name, usage string }

// flagsOf are the flags of a command, each by all of its names.
func flagsOf(c *cli.Command) []documentedFlag {
	var all []documentedFlag
	for _, f := range c.Flags {
		usage := ""
		if d, ok := f.(cli.DocGenerationFlag); ok {
			usage = strings.ReplaceAll(d.GetUsage(), "`", "")
		}
		for _, name := range f.Names() {
			dashes := "--"
			if len(name) == 1 {
				dashes = "-"
			}
			all = append(all, documentedFlag{dashes + name, usage})
		}
	}
	return all
}
