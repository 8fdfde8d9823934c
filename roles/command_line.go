package roles

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"goosefs/blockcache"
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
