package shell

import (
	"slices"

	"goosefs/internal/conf"

	"github.com/urfave/cli/v2"
)

// destructive are the commands that delete data or give up a member of the cluster.
func destructive() []string {
	return []string{"formatMaster", "formatJournal", "formatWorker", "format", "formatMasters", "formatWorkers", "rm", "delete", "remove"}
}

// Below finds a command that stands behind another one: "fs ls" for ls. It is "" where there is none.
func Below(word string, commands []*cli.Command) string {
	for _, group := range commands {
		if group.Hidden {
			continue
		}
		for _, c := range group.Subcommands {
			if c.HasName(word) && word != "help" {
				return group.Name + " " + word
			}
		}
	}
	return ""
}

// Meant is the command that a mistyped word most likely means, "" when none is near. It is never a destructive one:
// people repeat what a program proposes without a second look.
func Meant(word string, commands []*cli.Command) string {
	var names []string
	for _, c := range commands {
		names = append(names, c.Name)
	}
	near := conf.Nearest(word, names)
	if slices.Contains(destructive(), near) {
		return ""
	}
	return near
}
