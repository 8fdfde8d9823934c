package shell

import (
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/client"

	"github.com/urfave/cli/v2"
)

const aboutPending = "It waits until the under file system has the pending changes, and refuses if they are parked or keep failing. " +
	"It also refuses while files are only in the cache, as with MUST_CACHE; to save them first: goosefs fs persist"

func discardFlag() []cli.Flag {
	return []cli.Flag{toggle("discard", "do not wait: drop the pending changes and the files that are only cached, which are lost")}
}

func unmountVerb() verb {
	return verb{
		name: "unmount", aliases: []string{"umount"}, args: "[--discard] <path>",
		summary:  "remove a mount; the files stay in the under file system",
		about:    aboutPending,
		examples: []string{"goosefs fs unmount /hbase"},
		flags:    discardFlag,
		min:      1, max: 1,
		run: func(ctx context.Context, s *session) error {
			return s.each(ctx, 0, func(path string) error {
				if err := s.removeMount(ctx, s.opened, path, func() error { return s.opened.Unmount(ctx, path) }); err != nil {
					return err
				}
				return s.sayf("Unmounted %s\n", s.name(path))
			})
		},
	}
}

// removeMount calls remove when the pending changes of the mount at path are stored. With --discard it drops them and the mount.
func (s *session) removeMount(ctx context.Context, c cluster, path string, remove func() error) error {
	if s.flags.Bool("discard") {
		return s.discardMount(ctx, c, path)
	}
	// If the question fails, the master's answer to remove says why, or refuses.
	b, _ := c.Backlog(ctx, path, 0)
	if slices.ContainsFunc(b.Mounts, func(m client.MountBacklog) bool { return m.Path == path }) {
		_, err := s.drain(ctx, c, path, s.env.failingFor)
		if _, stuck := errors.AsType[*client.StuckError](err); stuck {
			return faultf("unmount", path, syscall.EBUSY, "%s; or add --discard to remove the mount and lose these changes", err)
		}
		if err != nil {
			return err
		}
	}
	if err := checkNothingCacheOnly(ctx, c, path); err != nil {
		return err
	}
	err := remove()
	if errors.Is(err, syscall.EBUSY) && !strings.Contains(err.Error(), "--discard") {
		if b, _ := c.Backlog(ctx, path, 0); len(b.Mounts) > 0 && b.Mounts[0].Path == path {
			return faultf("unmount", path, syscall.EBUSY, "%s; stop the programs that write there, or add --discard to remove the mount and lose its pending changes", err)
		}
	}
	return err
}

// checkNothingCacheOnly refuses the removal of a mount that has the only copy of a file.
func checkNothingCacheOnly(ctx context.Context, c cluster, path string) error {
	if info, err := c.Stat(ctx, path, client.StatOptions{MaxAge: -1}); err != nil || !info.MountPoint || path == "/" {
		return nil // the removal says why it fails
	}
	lacking, err := c.Unstored(ctx, path)
	if kinds := cacheOnlyFiles(lacking); len(kinds) > 0 {
		return faultf("unmount", path, syscall.EBUSY, "Cannot unmount %s: %s; or add --discard to lose them", path, kinds[0])
	}
	return err
}

func (s *session) discardMount(ctx context.Context, c cluster, path string) error {
	before, _ := c.Backlog(ctx, path, mostChanges) // it only gives the names
	changes, bytes, err := c.DiscardMount(ctx, path)
	if err != nil || changes == 0 {
		return err
	}
	s.printf("Discarded %s, which the under file system never got:\n", amount(changes, bytes))
	s.printLogged(before.Changes, changes)
	return nil
}
