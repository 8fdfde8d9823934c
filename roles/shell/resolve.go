package shell

import (
	"cmp"
	"context"
	"slices"

	"goosefs/internal/client"
	"goosefs/internal/wire"

	"github.com/urfave/cli/v2"
)

// mostChanges is how many changes a command names.
const mostChanges = 100

func resolveVerb() verb {
	return verb{
		name: "resolve", args: "[--keep goosefs|store] [--json] [<path>]",
		summary: "list the parked changes at and below a path, or decide them",
		about: "A change is parked when another writer has changed the same name in the under file system, when the under file system keeps refusing it, " +
			"when its bytes are lost, or when it comes from a backup. Both sides stay as they are until --keep decides. " +
			"--keep goosefs carries the changes out, also over what the under file system has now. --keep store drops them. " +
			"To keep both versions of a file, copy it to another name with goosefs fs cp, and then use --keep store. " +
			"Files whose writes a mount has dropped are listed too, and --keep store accepts that loss.",
		examples: []string{"goosefs fs resolve", "goosefs fs resolve --keep store /data/report.csv"},
		flags: func() []cli.Flag {
			return []cli.Flag{&cli.StringFlag{Name: "keep", Usage: "the `side` that wins: goosefs or store"}, jsonFlag()}
		},
		max: 1,
		run: runResolve,
	}
}

func runResolve(ctx context.Context, s *session) error {
	keep, err := choose(s, "keep", map[string]client.Keep{"goosefs": client.KeepGooseFS, "store": client.KeepStore})
	if err != nil {
		return err
	}
	decides := s.flags.String("keep") != ""
	if decides && s.arg(0) == "" {
		return usagef("--keep needs a path; / decides all parked changes")
	}
	path, err := cleanPath(cmp.Or(s.arg(0), "/"))
	if err != nil {
		return err
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	if !decides {
		return s.listParked(ctx, c, path)
	}
	decided, count, err := c.Resolve(ctx, path, keep)
	switch {
	case err != nil:
		return err
	case s.wantsJSON():
		return objects(s, decided, jsonOfChange)
	case count == 0:
		return s.printf("No change of %s is parked\n", s.name(path))
	case keep == client.KeepStore:
		s.printf("Dropped %d change(s); the under file system stays as it is:\n", count)
	default:
		s.printf("Released %d change(s) to the under file system; goosefs fs flush waits for them:\n", count)
	}
	for i := range decided {
		decided[i].Parked, decided[i].Reason = "", "" // no longer
	}
	s.printLogged(decided, count)
	return nil
}

func (s *session) listParked(ctx context.Context, c cluster, path string) error {
	b, err := c.Backlog(ctx, path, mostChanges)
	if err != nil {
		return err
	}
	lost, err := c.Dropped(ctx, wire.DroppedQuery{Path: path})
	if err != nil {
		return err
	}
	parked, count := slices.DeleteFunc(b.Changes, func(c client.LoggedChange) bool { return c.Parked == "" }), b.Total().Parked
	switch {
	case s.wantsJSON():
		return objects(s, append(parked, droppedChanges(lost)...), jsonOfChange)
	case count == 0 && len(lost) == 0:
		return s.printf("No change of %s is parked\n", s.name(path))
	case count == 0:
		return s.printDropped(lost)
	case len(lost) > 0:
		s.printDropped(lost)
	}
	s.printf("%d change(s) are parked:\n", count)
	s.printLogged(parked, count)
	if slices.ContainsFunc(parked, client.LoggedChange.Lost) {
		err := s.printf("A lost file cannot be stored or copied. Write it again, or drop it: goosefs fs resolve --keep store PATH\n")
		if decidable := slices.DeleteFunc(parked, client.LoggedChange.Lost); err != nil || len(decidable) == 0 {
			return err
		}
	}
	return s.printf(`Decide them by path, or by a directory above them:
    goosefs fs resolve --keep goosefs PATH   carries them out; what the under file system has there now is lost
    goosefs fs resolve --keep store PATH     drops them; what only goosefs has there is lost
To keep both versions of a file, copy it to another name first: goosefs fs cp PATH OTHER, then --keep store
`)
}

// printLogged prints a line for each change, and says how many of count are left out.
func (s *session) printLogged(changes []client.LoggedChange, count int64) {
	for _, c := range changes {
		line := c.Kind + " " + s.name(c.Path)
		switch {
		case c.From != "":
			line = c.Kind + " " + s.name(c.From) + " to " + s.name(c.Path)
		case c.Kind == "put", c.Kind == "write":
			line += " (" + humanSize(c.Bytes) + ")"
		}
		switch {
		case c.Parked != "":
			line += ": parked (" + c.Parked + "): " + oneLine(c.Reason)
		case c.Reason != "":
			line += ": the last try failed: " + oneLine(c.Reason)
		}
		s.printf("    %s\n", line)
	}
	if more := count - int64(len(changes)); more > 0 {
		s.printf("    and %d more\n", more)
	}
}
