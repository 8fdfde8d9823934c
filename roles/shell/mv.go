package shell

import (
	"context"
	"errors"
	"fmt"
	"path"
	"syscall"

	"goosefs/internal/wire"
)

func mvVerb() verb {
	return verb{
		name: "mv", args: "<src> <dst>",
		summary:  "rename a file or directory",
		about:    "dst is the new path itself and must not exist. It lies on the same mount as src.",
		examples: []string{"goosefs fs mv /data/a.txt /data/b.txt"},
		min:      2, max: 2,
		run: func(ctx context.Context, s *session) error {
			c, err := s.cluster()
			if err != nil {
				return err
			}
			src, err := cleanPath(s.arg(0))
			if err != nil {
				return err
			}
			dst, err := cleanPath(s.arg(1))
			if err != nil {
				return err
			}
			switch err := c.Rename(wire.WithLinkScope(ctx, src), src, dst); {
			case errors.Is(err, syscall.EXDEV):
				return fmt.Errorf("%w; goosefs fs distributedMv does it", err)
			case errnoOf(err) == syscall.EEXIST:
				return fmt.Errorf("%w; name the new path itself, such as %s", err, join(dst, path.Base(src)))
			case err != nil:
				return err
			}
			return s.sayf("Renamed %s to %s\n", s.name(src), s.name(dst))
		},
	}
}
