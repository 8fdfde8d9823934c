// Package shell implements goosefs fs, fsadmin, ns, job, snapshot and other commands that users type. Names, flags and output formats are
// those of GooseFS 1.x.
//
// A command is a function that returns a [verb], in the file of its family: name, arguments, help, flags, and the function run, which
// gets a [session]. Its steps are functions below it; only what several families need is a method of the session. rm.go is a short
// example, and CONTRIBUTING.md has the recipe.
//
// # What all commands share
//
// verb.go turns a verb into a command of urfave/cli:
//
//   - Flags can stand anywhere among the arguments, with one dash or two ([cmdline.ReorderFlags]). -h is a normal flag, and help
//     is --help.
//   - Standard output is buffered and has only results. Everything else goes to standard error.
//   - A command that fails prints the reason in one line and exits with 255, as GooseFS does. fs test exits with 1, an
//     interrupted command with 130, and a command whose output pipe was closed with 141, without a message.
//   - For a wrong command line it prints the nearest correct word and the usage of the command.
//
// A command sees the cluster through the interface [cluster], which *client.FS implements. A command on many files
// continues after a failure, reports each one, and fails at the end.
//
// Output that scripts parse uses the printf formats of GooseFS. Paths are printed unchanged. Only on a terminal, a path
// with control characters is quoted.
package shell
