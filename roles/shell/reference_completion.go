package shell

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"
)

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
