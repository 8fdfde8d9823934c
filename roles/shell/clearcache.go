package shell

import (
	"context"
	"os"

	"golang.org/x/sys/unix"
)

func clearCacheVerb() verb {
	return verb{
		name: "clearCache", summary: "have the kernel of this host drop the files that it keeps in memory",
		about:    "It needs root, and is for measurements. What workers cache on their disks stays: to drop that, use goosefs fs free.",
		examples: []string{"goosefs clearCache"},
		run: func(_ context.Context, s *session) error {
			unix.Sync() // only clean pages can go
			if err := os.WriteFile(s.env.pages, []byte("3\n"), 0o644); err != nil {
				return err
			}
			return s.printf("The kernel dropped its page cache.\n")
		},
	}
}
