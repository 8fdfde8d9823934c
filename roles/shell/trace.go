package shell

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client/activity"
	"goosefs/internal/proc"
)

func traceVerb() verb {
	return verb{
		name: "trace", args: "[--json] <mount point>",
		summary: "print each operation of a mount, with process, path, range, time and origin",
		about: "It runs until it is interrupted. Only root and the user who runs the mount may use it. What the kernel answers from its own cache, or by " +
			"passthrough, does not appear. If the output is not taken in time, lines are lost, and a line says how many.",
		examples: []string{"goosefs trace /mnt/data", "goosefs trace --json /mnt/data"},
		flags:    onlyJSON,
		min:      1, max: 1,
		run: func(ctx context.Context, s *session) error {
			return s.watchMount(ctx, 0, true, func(l activity.Line) error {
				switch {
				case s.wantsJSON():
					return s.json(l)
				case l.Event == nil:
					return s.printf("lost %d operations: the output was not taken in time\n", l.Lost)
				}
				extent := "-"
				if l.Length > 0 {
					extent = fmt.Sprintf("%d+%d", l.Offset, l.Length)
				}
				return s.printf("%s %s[%d] %-8s %9.3fms %-6s %s %s\n", l.Time.Format("15:04:05.000000"), l.Process, l.PID, l.Op,
					l.Took.Seconds()*1000, cmp.Or(l.Origin, "-"), extent, l.Path)
			})
		},
	}
}

// watchMount prints the activity of the mount that the first argument is in: one line of it, or all.
func (s *session) watchMount(ctx context.Context, period time.Duration, all bool, show func(activity.Line) error) error {
	mounts, err := proc.Mounts()
	if err != nil {
		return err
	}
	var found proc.Mount
	at := proc.ResolvePoint(s.arg(0))
	for _, m := range mounts {
		if len(m.Point) >= len(found.Point) && strings.HasPrefix(at+"/", m.Point+"/") {
			found = m
		}
	}
	if !strings.HasPrefix(found.Type, "fuse.goosefs") {
		return faultf("watch", s.arg(0), syscall.ENOENT, "%s is in no FUSE mount of goosefs; goosefs status lists them", s.arg(0))
	}
	var unwritten error
	err = activity.Watch(ctx, found.Dev, found.Owner, period, func(l activity.Line) bool {
		unwritten = cmp.Or(show(l), s.out.Flush())
		return all && unwritten == nil
	})
	if err != nil {
		return fmt.Errorf("cannot watch %s: %w", found.Point, err)
	}
	return unwritten
}
