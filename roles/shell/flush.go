package shell

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"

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
		err = cmp.Or(err, s.checkNothingDropped(ctx, c, path)) // the files are named in either case
	}
	if _, stuck := errors.AsType[*client.StuckError](err); stuck && s.mount.Point != "" { // the path within the mount would not reach it
		return faultf("flush", path, syscall.EBUSY, "%s", strings.ReplaceAll(err.Error(), "fs resolve /", "fs resolve "+shellWord(s.mount.Point)+"/"))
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
	return s.reportFlushed(path, info.Dir, lacking)
}

// reportFlushed says what the under file systems lack of a path whose pending changes are stored.
func (s *session) reportFlushed(path string, dir bool, lacking client.Unstored) error {
	files := allUnstoredFiles(lacking)
	for _, kind := range files {
		s.printf("%s\n", oneLine(kind.String()))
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
		return ": " + amount(left.Changes, left.Bytes) + " left"
	}
	return ": " + amount(left.Changes, left.Bytes) + " left: " + left.Reason
}

// amount words a number of changes and their bytes.
func amount(changes, bytes int64) string {
	return fmt.Sprintf("%d change(s), %s", changes, humanSize(bytes))
}

// drain is [client.FS.Drain] that shows how far it is on standard error. It returns what was left when it last asked.
func (s *session) drain(ctx context.Context, c cluster, path string, patience time.Duration) (left client.MountBacklog, err error) {
	m := s.startMeter("Storing "+shown(path), 0, inBytes)
	lines := client.ProgressLines(func(format string, args ...any) { fmt.Fprintln(s.errOut, oneLine(fmt.Sprintf(format, args...))) })
	began := time.Now()
	var total, done int64 // bytes
	err = c.Drain(ctx, path, patience, func(b client.Backlog) {
		left = b.Total()
		total = max(total, done+left.Bytes)
		m.update(fmt.Sprintf("Storing %s: %d change(s) left", shown(path), left.Changes), total, total-left.Bytes-done)
		done = total - left.Bytes
		if m == nil && time.Since(began) >= s.env.linesAfter {
			lines(b)
		}
	})
	m.stop(err == nil)
	return left, err
}

// backlog is [client.FS.Backlog] for reports. Only superusers get names.
func backlog(ctx context.Context, c cluster, path string, most int) (client.Backlog, error) {
	b, err := c.Backlog(ctx, path, most)
	if most > 0 && errors.Is(err, fs.ErrPermission) {
		b, err = c.Backlog(ctx, path, 0)
	}
	return b, err
}
