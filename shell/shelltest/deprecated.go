package shelltest

import "github.com/urfave/cli/v2"

// What [Play] takes besides a Program.
type (
	runner  = func(words ...string) (stdout, stderr string, code int)
	program = func(args []string) (app *cli.App, rest []string)
)

func runnerOf(run any) runner {
	switch run := run.(type) {
	case program:
		return runnerOf(Program(run))
	case Program:
		return func(words ...string) (string, string, int) { return Run(run, words...) }
	}
	return run.(runner)
}
