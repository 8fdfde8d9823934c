// Package shell implements the commands that users type: goosefs fs, fsadmin, ns, getConf and version. Names, flags and
// output formats are those of GooseFS 1.x.
//
// # Add a command
//
//  1. Write a function that returns a [verb], in the file of the command's family: name, arguments, help, flags, and the
//     function run, which gets a [session] and returns an error. The steps of the command are functions below it; only
//     what several families need is a method of the session. rm.go is a short example.
//  2. Add that function to the list of its group in commands.go (goosefs ns: namespace.go).
//  3. If the command needs a new call to the cluster, add it to the interface [cluster] in cluster.go, and to the fake
//     cluster of the tests in fake_test.go.
//  4. Add a transcript of the command and its output to testdata.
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
