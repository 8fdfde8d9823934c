package fuse

import (
	"context"
	"strings"

	"goosefs/internal/client"
)

// mountLister is the ability of a [Tree] to tell where under file systems are mounted in it.
type mountLister interface {
	Mounts(ctx context.Context) ([]client.MountPoint, error)
}

// onlyRead says whether nothing at or below a path can be written, so that a mount of it is ro for programs to see.
func onlyRead(ctx context.Context, tree Tree, path string) bool {
	lister, able := tree.(mountLister)
	if !able {
		return false
	}
	mounts, err := lister.Mounts(ctx)
	return err == nil && onlyReadIn(mounts, path)
}

func onlyReadIn(mounts []client.MountPoint, path string) bool {
	var in client.MountPoint // the deepest mount that has the path
	for _, m := range mounts {
		switch {
		case m.Path != path && below(m.Path, path) && !m.ReadOnly:
			return false
		case below(path, m.Path) && len(m.Path) > len(in.Path):
			in = m
		}
	}
	return in.ReadOnly
}

// below says whether a path is another one or in it.
func below(path, dir string) bool {
	return path == dir || strings.HasPrefix(path, strings.TrimSuffix(dir, "/")+"/")
}
