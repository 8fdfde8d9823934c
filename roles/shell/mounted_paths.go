package shell

import (
	"context"
	"path"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/client"
)

// translatePaths rewrites the paths of a command that lie in a mount of its cluster on this host, such as /mnt/goosefs/data, as paths of the namespace.
func (s *session) translatePaths(ctx context.Context, command string) error {
	args := slices.Clone(s.flags.Args().Slice())
	paths := pathArguments(command, args)
	switch {
	case slices.Contains([]string{"mount", "unmount", "updateMount", "import"}, command):
		paths = args[:min(1, len(args))]
	case command == "distributedLoad" && s.flags.Bool("index"): // the arguments are lists
		paths = nil
	}
	target := targetFlag(command)
	if s.env.mounts.Roots == nil || len(paths) == 0 && !s.flags.IsSet(target) {
		return nil
	}
	cfg, err := s.conf()
	if err != nil {
		return nil // the command reports it
	}
	roots := s.env.mounts.Roots(cfg)
	if len(roots) == 0 {
		return nil
	}
	cwd, _ := syscall.Getwd()
	exists := func(p string) bool {
		c, err := s.cluster()
		if err == nil {
			_, err = c.Stat(ctx, p, client.StatOptions{})
		}
		return !isNotExist(err) // the command meets any other failure again
	}
	for i, p := range paths {
		paths[i] = namespacePath(p, cwd, roots, exists)
	}
	if s.flags.IsSet(target) {
		if err := s.flags.Set(target, namespacePath(s.flags.String(target), cwd, roots, exists)); err != nil {
			return err
		}
	}
	return s.setArguments(command, args)
}

// namespacePath returns the path of the namespace that a user means. roots has, for each mount point, the directory that it shows. A path that the
// namespace has keeps its meaning, and so does a new name in a directory that it has, unless the mount has that name.
func namespacePath(typed, cwd string, roots map[string]string, exists func(string) bool) string {
	if typed == "" || strings.Contains(typed, "://") {
		return typed
	}
	local, point := path.Clean(typed), ""
	if !path.IsAbs(local) {
		local = path.Join(cwd, local)
	}
	for p := range roots {
		if strings.HasPrefix(local+"/", p+"/") && len(p) > len(point) {
			point = p
		}
	}
	if point == "" {
		return typed
	}
	inner := path.Join(roots[point], strings.TrimPrefix(local, point))
	if path.IsAbs(typed) && exists(point) && (exists(local) || exists(path.Dir(local)) && !exists(inner)) {
		return typed
	}
	return inner
}
