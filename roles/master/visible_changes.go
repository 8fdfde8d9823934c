package master

import (
	"context"
	"path"
	"strings"
	"syscall"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/sessions"
)

// visibleChanges keeps the entries of directories that a user may not list out of that user's stream of changes.
type visibleChanges struct {
	ctx     context.Context // of the stream
	checker *access.Checker
	store   *metastore.Store
}

// filter rewrites the paths of an invalidation. If the user may search a directory but not list it, the mount may know some of its
// entries, so all of them are invalidated. A directory that the user cannot reach is named only by its number: the mount may know it from
// before a change of its permissions.
func (v visibleChanges) filter(paths []string) (visible []string, dirs []int64) {
	if v.checker.IsSuperuser(v.ctx) {
		return paths, nil
	}
	denied := func(use access.Use, p string) bool {
		return metastore.ErrnoOf(v.checker.Check(v.ctx, use, p)) == syscall.EACCES
	}
	for i, p := range paths {
		dir := path.Dir(p)
		isParent := i > 0 && p == path.Dir(paths[i-1])
		switch {
		case !strings.HasPrefix(p, "/"), p == "/": // the first is a fence
			visible = append(visible, p)
		case isParent && !denied(access.Read, paths[i-1]), !denied(access.List, dir):
			visible = append(visible, p)
		case !denied(access.Read, p):
			visible = append(visible, dir, dir) // after one of its entries, the first would stand only for its times
		default:
			if r, err := v.store.Resolve(dir); err == nil && r.Inode != nil {
				dirs = append(dirs, r.Inode.FileNumber())
			}
		}
	}
	return visible, dirs
}

// filteredConn is the stream of a session with [visibleChanges] applied.
type filteredConn struct {
	sessions.Conn
	visible visibleChanges
}

func (c filteredConn) Send(n *clusterpb.SessionNotice) error {
	if len(n.Paths) > 0 {
		paths, dirs := c.visible.filter(n.Paths)
		n.Paths, n.Files = paths, append(n.Files, dirs...)
	}
	return c.Conn.Send(n)
}
