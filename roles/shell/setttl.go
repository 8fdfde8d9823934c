package shell

import (
	"context"
	"fmt"
	"time"

	"goosefs/internal/client"

	"github.com/urfave/cli/v2"
)

func setTTLVerb() verb {
	return verb{
		name: "setTtl", args: "[--action free|delete|delete_only_goosefs] <path> <time to live>",
		summary: "set how long files live, counted from when they were created or changed",
		about: "The time is in milliseconds, or has a unit: 90s, 12h, 7d. It holds for a file, or for all files below a directory; directories stay. " +
			"The leader checks at an interval (goosefs.master.ttl.checker.interval).\n\n" +
			"free, the default, drops what is cached of them, once: the under file system keeps them. delete removes them from the under file system, too. " +
			"delete_only_goosefs removes them from the namespace and the cache.",
		examples: []string{"goosefs fs setTtl /data/tmp 7d", "goosefs fs setTtl --action delete /scratch 86400000"},
		flags:    ttlFlags,
		min:      2, max: 2,
		run: func(ctx context.Context, s *session) error {
			action, err := choose(s, "action", ttlActions())
			if err != nil {
				return err
			}
			ttl, err := parseTTL(s.arg(1))
			if err != nil {
				return err
			}
			said := fmt.Sprintf("TTL of path '%%s' was successfully set to %d milliseconds, with expiry action set to %v\n", ttl.Milliseconds(), action)
			if err := s.set(ctx, client.SettingsChange{TTL: &ttl, Action: &action}, said); err != nil {
				return err
			}
			s.warnOfDeletion(action)
			return nil
		},
	}
}

// ttlFlags are of fs setTtl and ns setTtl. Nothing is deleted that nobody asked to delete.
func ttlFlags() []cli.Flag {
	return []cli.Flag{&cli.StringFlag{Name: "action", Usage: "action when the time is over: free, delete or delete_only_goosefs", Value: "free"}}
}

// warnOfDeletion says what an action does to data that is not the cache's.
func (s *session) warnOfDeletion(action client.TTLAction) {
	if action == client.TTLDelete {
		s.out.Flush()
		fmt.Fprintln(s.errOut, "Files whose time is over are deleted from the under file system, too.")
	}
}

func unsetTTLVerb() verb {
	return verb{
		name: "unsetTtl", args: "<path>",
		summary:  "let files live forever",
		examples: []string{"goosefs fs unsetTtl /data/tmp"},
		min:      1, max: 1,
		run: func(ctx context.Context, s *session) error {
			return s.set(ctx, client.SettingsChange{TTL: new(time.Duration(0))}, "TTL of file '%s' was successfully removed.\n")
		},
	}
}
