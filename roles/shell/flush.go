package shell

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire"
	"goosefs/roles/cmdline"
	"goosefs/roles/doctor"

	"github.com/urfave/cli/v2"
)

func flushVerb() verb {
	return verb{
		name: "flush", args: "[--timeout <time>] [<path>]",
		summary: "wait until the under file systems have the changes that are pending at and below a path",
		about: "The default path is /. The changes start at once; later ones are not waited for. The exit code is 0 when all are stored, and 1 " +
			"if some are parked, if their mount is not writable, if files lie outside all under file systems, " +
			"if a mount has dropped writes that it could not publish, or if the time is over. " +
			"It also counts what is not pending: files that are still being written or were written with MUST_CACHE, and links and " +
			"attributes that an under file system cannot hold.",
		examples: []string{"goosefs fs flush", "goosefs fs flush --timeout 10min /data/checkpoints"},
		flags: func() []cli.Flag {
			return []cli.Flag{&cli.StringFlag{Name: "timeout", Usage: "give up after this `time`, such as 30s or 10min; the default is never"}}
		},
		max: 1, fails: exitProblems,
		run: runFlush,
	}
}

func runFlush(ctx context.Context, s *session) error {
	path, err := cleanPath(cmp.Or(s.arg(0), "/"))
	if err != nil {
		return err
	}
	within := ctx
	if s.flags.IsSet("timeout") {
		limit, err := conf.ParseDuration(s.flags.String("timeout"))
		if err != nil || limit <= 0 {
			return usagef("--timeout: %q is no time such as 30s or 10min", s.flags.String("timeout"))
		}
		var cancel context.CancelFunc
		within, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	left, err := s.drain(within, c, path, -1)
	if err != nil && within.Err() != nil && ctx.Err() == nil {
		return faultf("flush", path, syscall.ETIMEDOUT, "Timed out waiting for %s to be stored%s; it goes on in the background", path, whatIsLeft(left))
	}
	if _, stuck := errors.AsType[*client.StuckError](err); err == nil || stuck {
		err = cmp.Or(err, checkNothingDropped(ctx, s, c, path)) // the files are named in either case
	}
	if _, stuck := errors.AsType[*client.StuckError](err); stuck && s.mount.Point != "" { // the path within the mount would not reach it
		return faultf("flush", path, syscall.EBUSY, "%s", strings.ReplaceAll(err.Error(), "fs resolve /", "fs resolve "+cmdline.ShellWord(s.mount.Point)+"/"))
	}
	if err != nil {
		return err
	}
	// That nothing is pending must not be taken for "it is stored" where the path is mistyped, or only the cache is to have it.
	info, err := c.Stat(ctx, path, client.StatOptions{})
	switch {
	case isNotExist(err): // it may have been removed, but hardly with its directory
		if _, err := c.Stat(ctx, path[:max(1, strings.LastIndexByte(path, '/'))], client.StatOptions{}); err != nil {
			return err
		}
		return s.sayf("%s does not exist, and no change of it is pending\n", s.name(path))
	case err != nil:
		return err
	case !info.Dir && !info.Completed:
		return faultf("flush", path, syscall.EBUSY, "%s is not stored: it is still being written", path)
	case !info.Dir && info.Symlink == "" && info.Persistence == "NOT_PERSISTED" && info.UFSPath == "":
		return faultf("flush", path, syscall.EINVAL, "%s is not stored: it is only in the cache, outside all sources; move it into one with goosefs fs distributedMv", path)
	case !info.Dir && info.Symlink == "" && info.Persistence == "NOT_PERSISTED":
		return faultf("flush", path, syscall.EINVAL, "%s is not stored: it was written for the cache only; to store it, run: goosefs fs persist %s", path, path)
	}
	lacking, err := c.Unstored(ctx, path)
	if err != nil {
		return err
	}
	return reportFlushed(s, path, info.Dir, lacking)
}

// reportFlushed says what the under file systems lack of a path whose pending changes are stored.
func reportFlushed(s *session, path string, dir bool, lacking client.Unstored) error {
	files := doctor.AllUnstoredFiles(lacking)
	for _, kind := range files {
		s.printf("%s\n", cmdline.OneLine(kind.String()))
	}
	switch {
	case lacking.Sourceless.Files > 0:
		return faultf("flush", path, syscall.EINVAL, "Not all of %s is stored: %d file(s) have no source", path, lacking.Sourceless.Files)
	case !dir && lacking.Unclosed.Files > 0:
		return faultf("flush", path, syscall.EBUSY, "%s is not stored: it is still being written", path)
	case lacking.String() != "" && len(files) > 0:
		return s.sayf("The other files of %s are stored, but the under file system lacks %s\n", s.name(path), lacking)
	case lacking.String() != "":
		return s.sayf("The files of %s are stored, but the under file system lacks %s\n", s.name(path), lacking)
	case len(files) > 0:
		return s.sayf("The other changes of %s are stored\n", s.name(path))
	}
	return s.sayf("All changes of %s are stored\n", s.name(path))
}

func whatIsLeft(left client.MountBacklog) string {
	switch {
	case left.Changes == 0:
		return ""
	case left.Reason == "":
		return ": " + cmdline.Changes(left.Changes, left.Bytes) + " left"
	}
	return ": " + cmdline.Changes(left.Changes, left.Bytes) + " left: " + left.Reason
}

// drain is [client.WriteBack.Drain] that shows how far it is on standard error. It returns what was left when it last asked.
func (s *session) drain(ctx context.Context, c cluster, path string, patience time.Duration) (left client.MountBacklog, err error) {
	m := s.startMeter("Storing "+cmdline.Shown(path), 0, inBytes)
	lines := client.ProgressLines(func(format string, args ...any) {
		fmt.Fprintln(s.errOut, cmdline.OneLine(fmt.Sprintf(format, args...)))
	})
	began := time.Now()
	var total, done int64 // bytes
	err = c.Drain(ctx, path, patience, func(b client.Backlog) {
		left = b.Total()
		total = max(total, done+left.Bytes)
		m.update(fmt.Sprintf("Storing %s: %d change(s) left", cmdline.Shown(path), left.Changes), total, total-left.Bytes-done)
		done = total - left.Bytes
		if m == nil && time.Since(began) >= s.env.linesAfter {
			lines(b)
		}
	})
	m.stop(err == nil)
	return left, err
}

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
		return listParked(ctx, s, c, path)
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
	printLogged(s, decided, count)
	return nil
}

func listParked(ctx context.Context, s *session, c cluster, path string) error {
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
		return printDropped(s, lost)
	case len(lost) > 0:
		printDropped(s, lost)
	}
	s.printf("%d change(s) are parked:\n", count)
	printLogged(s, parked, count)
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
func printLogged(s *session, changes []client.LoggedChange, count int64) {
	for _, c := range changes {
		line := c.Kind + " " + s.name(c.Path)
		switch {
		case c.From != "":
			line = c.Kind + " " + s.name(c.From) + " to " + s.name(c.Path)
		case c.Kind == "put", c.Kind == "write":
			line += " (" + cmdline.HumanSize(c.Bytes) + ")"
		}
		switch {
		case c.Parked != "":
			line += ": parked (" + c.Parked + "): " + cmdline.OneLine(c.Reason)
		case c.Reason != "":
			line += ": the last try failed: " + cmdline.OneLine(c.Reason)
		}
		s.printf("    %s\n", line)
	}
	if more := count - int64(len(changes)); more > 0 {
		s.printf("    and %d more\n", more)
	}
}
