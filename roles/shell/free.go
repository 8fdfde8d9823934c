package shell

import (
	"cmp"
	"context"
	"syscall"

	"goosefs/internal/client"

	"github.com/urfave/cli/v2"
)

func freeVerb() verb {
	return verb{
		name: "free", args: "[-f] [--dryrun] <path> ...",
		summary:  "drop the cached bytes of files; the files stay",
		about:    "The command returns when no worker caches any part of them.",
		examples: []string{"goosefs fs free /data/old", "goosefs fs free -f /"},
		flags: func() []cli.Flag {
			return []cli.Flag{toggle("f", "free pinned files too; needed to free /"), dryRunFlag("freed")}
		},
		min: 1, max: -1,
		run: func(ctx context.Context, s *session) error {
			c, err := s.cluster()
			if err != nil {
				return err
			}
			return s.each(ctx, 0, func(path string) error {
				if path == "/" && !s.flags.Bool("f") {
					return faultf("free", path, syscall.EPERM, "Nothing was freed. To free everything in the cache: free -f %s", shellWord(cmp.Or(s.mount.Point, "/")))
				}
				if !s.flags.Bool("f") {
					settings, err := c.PathSettings(ctx)
					if err == nil {
						err = pinnedBelow(settings, path)
					}
					if err != nil {
						return err
					}
				}
				if s.flags.Bool("dryrun") {
					t, err := s.count(ctx, path, client.StatOptions{MaxAge: -1})
					if err != nil {
						return err
					}
					return s.sayf("%s: %d files, of which %s are cached, would be freed\n", s.name(path), t.files, humanSize(t.cached))
				}
				m := s.startMeter("Freeing "+shown(path), 0, noUnit)
				err := c.Free(ctx, path, true)
				m.stop(err == nil)
				if err != nil {
					return err
				}
				return s.sayf("%s was successfully freed from GooseFS space.\n", s.name(path))
			})
		},
	}
}
