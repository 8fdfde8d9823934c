package core

import (
	"context"
	"path"
	"syscall"

	"goosefs/metastore"
)

// WalkFrom visits those below a directory.
func (co *Core) WalkFrom(ctx context.Context, root int64, at string, visit func(at string, n *metastore.Inode)) error {
	type dir struct {
		id int64
		at string
	}
	for dirs := []dir{{root, at}}; len(dirs) > 0; {
		d := dirs[len(dirs)-1]
		dirs = dirs[:len(dirs)-1]
		for after := ""; ; {
			children, err := co.Store.List(d.id, after, ListPage)
			if errno := metastore.ErrnoOf(err); errno == syscall.ENOENT || errno == syscall.ENOTDIR {
				break // it was removed just now
			}
			if err == nil {
				err = ctx.Err()
			}
			if err != nil {
				return err
			}
			for i := range children {
				n := &children[i]
				if after = n.Name; n.Dir {
					dirs = append(dirs, dir{n.ID, path.Join(d.at, n.Name)})
					continue
				}
				visit(path.Join(d.at, n.Name), n)
			}
			if len(children) < ListPage {
				break
			}
		}
	}
	return nil
}

// WalkCached visits the files at and below a path of which a worker holds something, until ctx ends or the store is closed.
func (co *Core) WalkCached(ctx context.Context, p string, visit func(at string, n *metastore.Inode)) {
	ifCached := func(at string, n *metastore.Inode) {
		if co.Workers.Holds(n.ContentID()) {
			visit(at, n)
		}
	}
	switch r, _ := co.Store.Resolve(p); {
	case r.Inode == nil:
	case r.Inode.Dir:
		_ = co.WalkFrom(ctx, r.Inode.ID, r.Path, ifCached)
	default:
		ifCached(r.Path, r.Inode)
	}
}
