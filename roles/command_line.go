package roles

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"goosefs/blockcache"
	"goosefs/internal/conf"
	"goosefs/internal/secrets"
	"goosefs/roles/cmdline"
	"goosefs/roles/daemon"
	"goosefs/roles/master"
	"goosefs/roles/mount"
	"goosefs/roles/shell"

	"github.com/urfave/cli/v2"
)

// Run is the whole program: it returns the exit code.
func Run(build daemon.Build, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	switch filepath.Base(args[0]) { // of a link to the program
	case shell.FuseProgram:
		args = slices.Insert(slices.Clone(args), 1, shell.FuseProgram)
	case EntryPointScript:
		args = slices.Insert(slices.Clone(args), 1, "entrypoint")
	case mount.MountHelper, mount.UnmountHelper:
		words, err := mount.HelperArguments(filepath.Base(args[0]), args[1:])
		if err != nil {
			fmt.Fprintln(stderr, err)
			return 1
		}
		args = append([]string{"goosefs"}, words...)
	}
	rest, properties := cmdline.SplitProperties(args)
	rest, flags, err := splitPropertyFlags(rest)
	app := NewApp(build, append(flags, properties...), stdin, stdout, stderr)
	if err == nil {
		rest, err = cmdline.FlagsFirst(app.Commands, rest)
	}
	if err == nil {
		err = app.Run(rest)
	}
	if err == nil {
		return 0
	}
	if text := err.Error(); text != "" {
		if daemon.JournalReads(stderr, os.Getenv) {
			stderr = daemon.JournalAt(stderr, daemon.JournalError)
		}
		fmt.Fprintln(stderr, secrets.MaskSignatures(text)) // an error may quote an argument
	}
	var coder cli.ExitCoder
	if errors.As(err, &coder) {
		return coder.ExitCode()
	}
	return 2
}

// NewApp is the command line. properties are the -Dkey=value of the arguments, and their short forms.
func NewApp(build daemon.Build, properties []string, stdin io.Reader, stdout, stderr io.Writer) *cli.App {
	// The program reads all formats of what it stores, and writes the newest.
	build.Formats = fmt.Sprintf("journal 1 to %d, cache %d", master.Format, blockcache.FileFormat)
	app := &cli.App{
		Name:      "goosefs",
		Usage:     "a distributed cache file system",
		UsageText: "goosefs COMMAND [-Dkey=value]... [ARGUMENTS]",
		Version:   build.Release + " (compatible with GooseFS " + build.Version + ")",
		Suggest:   true,
		// A comma is part of a file name, and fuse splits its mount options itself.
		DisableSliceFlagSeparator: true,
		Reader:                    stdin,
		Writer:                    stdout,
		ErrWriter:                 stderr,
		ExitErrHandler:            func(*cli.Context, error) {},
		Commands:                  commands(daemon.Env{Build: build, Properties: properties}),
		Action:                    noCommand,
	}
	app.CustomAppHelpTemplate = helpTemplate(app.Commands)
	for _, c := range app.Commands {
		documentPropertyFlags(c)
		if len(c.Subcommands) > 0 && c.Action == nil {
			c.Action = noCommand
		}
	}
	return app
}

// noCommand prints the help of the program, or of a command that has others below it, if none of them is given, and refuses an
// unknown one.
func noCommand(c *cli.Context) error {
	name, above := c.Args().First(), "goosefs"
	if c.Command.Name != above {
		above += " " + c.Command.Name
	}
	switch {
	case name == "" && above == "goosefs":
		return cli.ShowAppHelp(c)
	case name == "":
		return cli.ShowSubcommandHelp(c)
	}
	text := fmt.Sprintf("%s: unknown command %q.", above, name)
	if meant := cmp.Or(cmdline.Below(name, c.Command.Subcommands), cmdline.Meant(name, c.Command.Subcommands)); meant != "" {
		text += fmt.Sprintf(" Did you mean %s?", meant)
	}
	return cli.Exit(text+" "+above+" --help lists all of them.", 2)
}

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

// aliasCommands do the same as another command, so the help leaves them out.
const aliasCommands = "formatJournal formatMasters formatWorkers runTest runHdfsMountTests"

// helpTemplate returns the program's help, with the commands in groups. The last group has all that no other one names.
func helpTemplate(commands []*cli.Command) string {
	groups := []struct{ title, names string }{
		{"RUN A ROLE OR A MOUNT", "master worker fuse proxy mount umount run status"},
		{"RUN A CLUSTER UNDER SYSTEMD", "token join leave"},
		{"RUN A CLUSTER ON ONE HOST", "up get down local"},
		{"WORK WITH DATA", "fs snapshot ns job apply create"},
		{"OPERATE A CLUSTER", "fsadmin top trace console logLevel accesskey tls"},
		{"INSTALL AND CONFIGURE", "getConf validateConf validateEnv bootstrapConf systemd csi format formatMaster formatWorker"},
		{"TEST AND DIAGNOSE", "bench runTests runUfsTests runUfsIOTest collectInfo collectLogs readJournal clearCache"},
	}
	left := slices.DeleteFunc(slices.Clone(commands), func(c *cli.Command) bool { return c.Hidden || slices.Contains(strings.Fields(aliasCommands), c.Name) })
	var b strings.Builder
	row := func(name, usage string) { fmt.Fprintf(&b, "   %-16s %s\n", name, usage) }
	b.WriteString("NAME:\n   {{.Name}} - {{.Usage}}\n\nUSAGE:\n   {{.UsageText}}\n\nVERSION:\n   {{.Version}}\n")
	for _, g := range groups {
		fmt.Fprintf(&b, "\n%s:\n", g.title)
		for name := range strings.FieldsSeq(g.names) {
			i := slices.IndexFunc(left, func(c *cli.Command) bool { return c.Name == name })
			row(name, left[i].Usage)
			left = slices.Delete(left, i, i+1)
		}
	}
	b.WriteString("\nOTHER COMMANDS:\n")
	for _, c := range left {
		row(c.Name, c.Usage)
	}
	row("help", "list the commands, or show the help of one")
	b.WriteString("\nOPTIONS:\n")
	for _, f := range propertyFlags("fs") {
		row("--"+f.Name+" "+f.Argument, f.Usage)
	}
	row("-Dkey=value", "set a property")
	row("--help, -h", "show help")
	row("--version, -v", "print the version")
	b.WriteString("\nWithout --masters, GOOSEFS_MASTERS or a properties file that names them, commands use the cluster that runs on this host.\n" +
		"goosefs worker --help describes tiers and watermarks.\n")
	return b.String()
}
