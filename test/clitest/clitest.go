// Package clitest lets parallel tests run command lines in one process.
package clitest

import "github.com/urfave/cli/v2"

// WithoutHelp takes the help flag and the help command from an app, and returns it. All apps of urfave/cli share those two, and each run
// writes to them.
func WithoutHelp(app *cli.App) *cli.App {
	app.HideHelp = true
	hideHelp(app.Commands)
	return app
}

func hideHelp(commands []*cli.Command) {
	for _, c := range commands {
		c.HideHelp = true
		hideHelp(c.Subcommands)
	}
}
