package roles

import (
	"fmt"
	"slices"
	"strings"

	"goosefs/internal/conf"

	"github.com/urfave/cli/v2"
)

// propertyFlags returns those of conf's flags that a top-level command takes.
func propertyFlags(command string) []conf.Flag {
	var names string
	switch command {
	case "worker", "validateConf", "validateEnv", "getConf", "format", "formatWorker", "formatWorkers":
		return conf.Flags()
	case "master":
		names = "masters dir hostname token-file unverified-networks config"
	case "fuse", "serve-mount", "proxy":
		names = "masters dir hostname token-file config"
	case "join":
		names = "masters dir tier high low hostname token-file unverified-networks"
	case "fsadmin", "formatMaster", "formatMasters", "formatJournal":
		names = "masters dir hostname config"
	case "tls", "token", "readJournal", "collectInfo", "collectLogs":
		names = "masters dir config"
	case "fs", "ns", "job", "snapshot", "apply", "create", "accesskey", "top", "console", "logLevel", "runTests", "runTest":
		names = "masters config"
	}
	return slices.DeleteFunc(conf.Flags(), func(f conf.Flag) bool { return !slices.Contains(strings.Fields(names), f.Name) })
}

// splitPropertyFlags takes the flags that stand for properties out of a command line. Like -D, they may be anywhere before a "--".
// They are returned as --name=value.
func splitPropertyFlags(args []string) (rest, flags []string, err error) {
	at := 1 // of the command
	for at < len(args) {
		f, _, joined := matchFlag(conf.Flags(), args[at])
		if f == nil {
			break
		}
		if at++; !joined {
			at++
		}
	}
	if at >= len(args) {
		return args, nil, nil
	}
	known := propertyFlags(args[at])
	for i := 0; i < len(args); i++ {
		if args[i] == "--" {
			return append(rest, args[i:]...), flags, nil
		}
		f, value, joined := matchFlag(known, args[i])
		if f == nil && i > 0 && i < at {
			return nil, nil, fmt.Errorf("goosefs %s does not take %s before its name; see goosefs %[1]s --help", args[at], args[i])
		}
		if f == nil {
			rest = append(rest, args[i])
			continue
		}
		if !joined {
			if i++; i == len(args) || strings.HasPrefix(args[i], "--") {
				return nil, nil, fmt.Errorf("goosefs %s: flag --%s needs a value: %s", args[at], f.Name, f.Argument)
			}
			value = args[i]
		}
		if strings.HasSuffix(value, ",") && i+1 < len(args) && strings.IndexAny(args[i+1], "-/") != 0 {
			return nil, nil, fmt.Errorf("--%s %s %s: write the list without spaces", f.Name, value, args[i+1])
		}
		flags = append(flags, "--"+f.Name+"="+value)
	}
	return rest, flags, nil
}

// matchFlag returns the flag that a word names with one dash or two, or nil. joined reports whether the word has the value, too.
func matchFlag(flags []conf.Flag, word string) (f *conf.Flag, value string, joined bool) {
	name, value, joined := strings.Cut(word, "=")
	if i := slices.IndexFunc(flags, func(f conf.Flag) bool { return name == "--"+f.Name || name == "-"+f.Name }); i >= 0 {
		f = &flags[i]
	}
	return f, value, joined
}

// documentPropertyFlags adds the flags to a command's help, manual page and completion. Its parser never sees them.
func documentPropertyFlags(c *cli.Command) {
	if len(c.Subcommands) > 0 {
		return
	}
	var flags []cli.Flag
	for _, f := range propertyFlags(c.Name) {
		flags = append(flags, documentedFlag{&cli.StringFlag{Name: f.Name, Usage: f.Usage}, f})
	}
	c.Flags = append(flags, c.Flags...)
}

type documentedFlag struct {
	*cli.StringFlag
	row conf.Flag
}

// String is the flag's line in the help.
func (f documentedFlag) String() string {
	line := "--" + f.row.Name + " " + f.row.Argument + "\t" + f.row.Usage
	if f.row.Env != "" {
		line += " [$" + f.row.Env + "]"
	}
	return line
}
