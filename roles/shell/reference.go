package shell

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v2"
)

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

// manual is a page for the program, and one for each of its commands, by name.
func manual(app *cli.App) map[string]string {
	program := page{}
	program.head("goosefs", app.Usage)
	program.section("SYNOPSIS", app.UsageText)
	program.macro("SH", "COMMANDS")
	pages := map[string]string{}
	var others []string
	for _, c := range visible(app.Commands) {
		name := "goosefs-" + c.Name
		program.item("goosefs "+c.Name, c.Usage)
		others = append(others, name+"(1)")
		p := page{}
		p.head(name, c.Usage)
		p.command("goosefs "+c.Name, c, "SH")
		p.section("SEE ALSO", "goosefs(1)")
		pages[name] = p.String()
	}
	program.section("FILES", "/etc/goosefs/goosefs-site.properties: the configuration. goosefs getConf prints it.")
	program.section("SEE ALSO", strings.Join(others, ", "))
	pages["goosefs"] = program.String()
	return pages
}

// page is a manual page in the language of man(7).
type page struct{ strings.Builder }

func (p *page) macro(name string, arguments ...string) {
	p.WriteString("." + name)
	for _, a := range arguments {
		fmt.Fprintf(p, ` "%s"`, strings.ReplaceAll(escape(a), `"`, `\(dq`))
	}
	p.WriteString("\n")
}

// head begins the page of a command. whatis and apropos read its second section.
func (p *page) head(name, usage string) {
	p.macro("TH", strings.ToUpper(name), "1", "", "goosefs", "GooseFS")
	p.macro("SH", "NAME")
	fmt.Fprintf(p, "%s \\- %s\n", escape(name), escape(usage))
}

func (p *page) section(title, text string) {
	if text != "" {
		p.macro("SH", title)
		p.text(text)
	}
}

// item is a line of a list, and what it means.
func (p *page) item(name, meaning string) {
	p.macro("TP")
	fmt.Fprintf(p, "\\fB%s\\fR\n", escape(name))
	p.text(meaning)
}

// command describes a command and those below it. title is the macro of its headings.
func (p *page) command(path string, c *cli.Command, title string) {
	if len(c.Subcommands) > 0 {
		for _, sub := range visible(c.Subcommands) {
			p.command(path+" "+sub.Name, sub, "SS")
		}
		return
	}
	if title == "SH" {
		p.macro("SH", "SYNOPSIS")
	} else {
		p.macro("SH", path)
		p.text(c.Usage)
		p.macro("PP")
	}
	p.text(c.UsageText)
	if c.Description != "" {
		if title == "SH" {
			p.macro("SH", "DESCRIPTION")
		} else {
			p.macro("PP")
		}
		p.text(c.Description)
	}
	if flags := flagsOf(c); len(flags) > 0 {
		if title == "SH" {
			p.macro("SH", "OPTIONS")
		}
		for _, f := range flags {
			p.item(f.name, f.usage)
		}
	}
}

// text keeps the lines of a help text as they are.
func (p *page) text(text string) {
	p.macro("nf")
	for _, line := range strings.Split(strings.TrimRight(text, "\n"), "\n") {
		p.WriteString(escape(line) + "\n")
	}
	p.macro("fi")
}

// escape makes text that roff prints as it is.
func escape(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "^", `\(ha`, "~", `\(ti`).Replace(text)
	if strings.HasPrefix(text, ".") {
		text = `\&` + text
	}
	return text
}

// place is where a command line can be: behind some commands, with others and flags that can follow.
type place struct {
	path     string           // "" or " fs" or " fs ls"
	commands []documentedFlag // by all their names
	flags    []documentedFlag
}

// places are all places of the program.
func places(app *cli.App) []place {
	var all []place
	var walk func(path string, commands []*cli.Command, flags []documentedFlag)
	walk = func(path string, commands []*cli.Command, flags []documentedFlag) {
		here := place{path: path, flags: flags}
		for _, c := range visible(commands) {
			here.commands = append(here.commands, documentedFlag{c.Name, c.Usage})
		}
		all = append(all, here)
		for _, c := range visible(commands) {
			walk(path+" "+c.Name, c.Subcommands, flagsOf(c))
		}
	}
	walk("", app.Commands, nil)
	return all
}

// completionPaths are the places but the first, as alternatives of a case.
func completionPaths(all []place) string {
	var quoted []string
	for _, p := range all[1:] {
		quoted = append(quoted, "'"+p.path+"'")
	}
	return strings.Join(quoted, "|")
}

func names(flags []documentedFlag) string {
	var all []string
	for _, f := range flags {
		all = append(all, f.name)
	}
	return strings.Join(all, " ")
}

func bash(all []place) string {
	var b strings.Builder
	fmt.Fprintf(&b, `# Completion of goosefs for bash, written by: goosefs completion bash
_goosefs() {
	local at= word commands= flags= current=${COMP_WORDS[COMP_CWORD]}
	for word in "${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
		case "$at $word" in
		%s) at="$at $word" ;;
		esac
	done
	case "$at" in
`, completionPaths(all))
	for _, p := range all {
		fmt.Fprintf(&b, "\t'%s') commands='%s' flags='%s' ;;\n", p.path, names(p.commands), names(p.flags))
	}
	b.WriteString(`	esac
	case "$current" in
	-*) COMPREPLY=($(compgen -W "$flags" -- "$current")) ;;
	*) COMPREPLY=($(compgen -W "$commands" -- "$current")) ;;
	esac
}
complete -o default -F _goosefs goosefs
`)
	return b.String()
}

func zsh(all []place) string {
	described := func(flags []documentedFlag) string {
		var items []string
		for _, f := range flags {
			items = append(items, quote(strings.ReplaceAll(f.name, ":", `\:`)+":"+f.usage))
		}
		return strings.Join(items, " ")
	}
	var b strings.Builder
	fmt.Fprintf(&b, `#compdef goosefs
# Completion of goosefs for zsh, written by: goosefs completion zsh
_goosefs() {
	local at= word
	local -a commands flags
	for word in "${(@)words[2,CURRENT-1]}"; do
		case "$at $word" in
		(%s) at="$at $word" ;;
		esac
	done
	case "$at" in
`, completionPaths(all))
	for _, p := range all {
		fmt.Fprintf(&b, "\t('%s') commands=(%s) flags=(%s) ;;\n", p.path, described(p.commands), described(p.flags))
	}
	b.WriteString(`	esac
	if [[ $PREFIX == -* ]]; then
		_describe -o flag flags
	elif (( $#commands )); then
		_describe command commands
	else
		_files
	fi
}
if [[ $funcstack[1] == _goosefs ]]; then
	_goosefs "$@"
else
	compdef _goosefs goosefs
fi
`)
	return b.String()
}

// quote makes a word for a POSIX shell.
func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

func fish(all []place) string {
	var b strings.Builder
	fmt.Fprintf(&b, `# Completion of goosefs for fish, written by: goosefs completion fish
function __goosefs_at
	set -l at ""
	for word in (commandline -opc)[2..]
		switch "$at $word"
			case %s
				set at "$at $word"
		end
	end
	test "$at" = "$argv[1]"
end
`, strings.ReplaceAll(completionPaths(all), "|", " "))
	// Within quotes fish wants backslashes and single quotes escaped.
	quoted := func(text string) string { return "'" + strings.NewReplacer(`\`, `\\`, "'", `\'`).Replace(text) + "'" }
	for _, p := range all {
		condition := quoted(`__goosefs_at "` + p.path + `"`)
		for _, c := range p.commands {
			fmt.Fprintf(&b, "complete -c goosefs -f -n %s -a %s -d %s\n", condition, c.name, quoted(c.usage))
		}
		for _, f := range p.flags {
			kind := "-l"
			if !strings.HasPrefix(f.name, "--") {
				kind = "-s"
			}
			fmt.Fprintf(&b, "complete -c goosefs -n %s %s %s -d %s\n", condition, kind, strings.TrimLeft(f.name, "-"), quoted(f.usage))
		}
	}
	return b.String()
}
