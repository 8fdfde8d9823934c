package core

import (
	"context"
	"path"
	"syscall"

	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/writeback"
)

func (co *Core) newSyncer() *metasync.Syncer {
	o := metasync.Options{Store: co.Store, Leader: co, Sources: co.Sources, BlockSize: co.Options.BlockSize, Now: co.Now, Log: co.Log}
	o.FlatMost = co.Options.NamesMax / 4
	if co.Options.SyncAtStart {
		o.Since = co.Started
	}
	return metasync.New(o)
}

// useChanged counts the paths that a client has changed as in use: its mount keeps them like any answer.
func (co *Core) useChanged(paths []string) {
	for _, p := range paths {
		co.Metadata.Use(p, co.Settings.MaxAgeFor(p, nil))
	}
}

// IsFresh reports whether the namespace can answer a lookup or a listing of a path, and counts that as a use.
func (co *Core) IsFresh(p string, listing bool, max metasync.MaxAge) bool {
	r, err := co.Store.Resolve(p)
	if err == nil && listing {
		return co.Metadata.ListingFresh(r, max)
	}
	return err == nil && co.Metadata.Fresh(r, max)
}

// StatNew resolves a name that is about to be added with a write type. Under ASYNC_THROUGH, a lookup that has just missed will do:
// write-back parks the change if the name has been taken since. With the other types, the caller is to hear of that, or nothing would tell.
func (co *Core) StatNew(ctx context.Context, p string, max metasync.MaxAge, kind pb.WritePType) (metastore.Resolution, error) {
	if kind != pb.WritePType_ASYNC_THROUGH {
		return co.Metadata.Stat(ctx, p, max)
	}
	return co.Metadata.StatNew(ctx, p, max)
}

// Refresher is nil unless this master leads.
func (co *Core) Refresher() *metasync.Refresher {
	if t := co.CurrentTerm(); t != nil {
		return t.Refresher
	}
	return nil
}

// Look begins a look at entries of a directory, see [writeback.Look].
func (co *Core) Look(ctx context.Context, dir string) (*writeback.Look, error) {
	return FromLog(co, func(l *writeback.Log) (*writeback.Look, error) { return l.Look(ctx, dir) })
}

func (co *Core) newHints() *metasync.Hints {
	return metasync.NewHints(metasync.HintOptions{Namespace: co.Store, Look: co.Metadata.SyncKey, Log: co.Log})
}

// WalkFrom visits those below a directory.
func WalkFrom(ctx context.Context, store *metastore.Store, root int64, at string, visit func(at string, n *metastore.Inode)) error {
	type dir struct {
		id int64
		at string
	}
	for dirs := []dir{{root, at}}; len(dirs) > 0; {
		d := dirs[len(dirs)-1]
		dirs = dirs[:len(dirs)-1]
		for after := ""; ; {
			children, err := store.List(d.id, after, ListPage)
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
		_ = WalkFrom(ctx, co.Store, r.Inode.ID, r.Path, ifCached)
	default:
		ifCached(r.Path, r.Inode)
	}
}
