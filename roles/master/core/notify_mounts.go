package core

import (
	"context"
	"path"
	"slices"

	"goosefs/internal/wire"
	"goosefs/metastore"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/sessions"
)

// notifyMounts pushes a change to the mounts that it concerns. Its paths are sent together with their directories. t may be nil.
func (co *Core) notifyMounts(t *Term, c sessions.Change) sessions.Pending {
	changed := c.Paths
	c.Paths = nil
	for _, p := range changed {
		c.Paths, c.Changed = append(c.Paths, p, path.Dir(p)), append(c.Changed, path.Clean(p))
	}
	if t == nil || len(c.Paths)+len(c.Files) == 0 {
		return nil
	}
	return t.Keeper.Table.Push(c)
}

// Push pushes paths as they are given, for changes that were found in a source. Only [Core.BeginSync] waits for them.
func (co *Core) Push(paths []string) {
	if t := co.CurrentTerm(); t != nil {
		t.Keeper.Table.Push(sessions.Change{Paths: paths, Changed: paths, InPlace: true})
	}
}

// BeginSync is called before a lookup or a listing of a path with a client's own age. If that is shorter than usual, the client expects mounts to
// show the new names that it finds. They answer for absent names themselves, so done waits for them.
//
// A lookup of a known name waits for nobody: mounts make those while they hold the file's pages.
func (co *Core) BeginSync(ctx context.Context, p string, max metasync.MaxAge, listing bool) (done func()) {
	t := co.CurrentTerm()
	if t == nil || max < 0 {
		return func() {}
	}
	if usual := co.MaxAgeFor(p, nil); usual >= 0 && usual <= max {
		return func() {}
	}
	r, err := co.Store.Resolve(p)
	if err != nil || r.Inode != nil && !listing {
		return func() {}
	}
	top := r.Path
	for r.Inode == nil && metastore.PathBelow(path.Dir(top), r.DeepestPath) {
		top = path.Dir(top)
	}
	return func() { t.awaitMounts(ctx, t.Keeper.Table.Unacknowledged(top)) }
}

// MountUses reports whether a mount is notified of changes of a path.
func (co *Core) MountUses(p string) bool {
	t := co.CurrentTerm()
	return t != nil && t.Keeper.Table.Concerns(p)
}

// awaitMounts returns when the mounts of other clients than the caller have acknowledged a push.
func (t *Term) awaitMounts(ctx context.Context, pending sessions.Pending) {
	if len(pending) > 0 {
		t.Keeper.Table.Await(ctx, wire.ClientOf(ctx), pending)
	}
}

// beginMove has subscriptions follow a command that is a rename, see [sessions.Table.Move]. t may be nil.
func (t *Term) beginMove(c command) (done func()) {
	if rename, ok := c.(metastore.Rename); ok && t != nil {
		return t.Keeper.Table.Move(path.Clean(rename.Src), path.Clean(rename.Dst))
	}
	return func() {}
}

// beginSettling is called before a command is proposed. If that applies commands which have waited for a store, it returns their paths,
// and has subscriptions follow the renames among them until done is called: their callers may be gone.
func (t *Term) beginSettling(store *metastore.Store, c command) (paths []string, done func()) {
	var moves []func()
	if advance, ok := c.(metastore.Advance); ok {
		for _, r := range store.HeldRecords() {
			if !slices.ContainsFunc(advance.Steps, func(s metastore.Step) bool { return s.Seq == r.Seq && s.Kind == metastore.Settle }) {
				continue
			}
			places := store.PathsOf(r)
			paths = append(paths, places...)
			if r.Kind == metastore.Move && len(places) == 2 {
				moves = append(moves, t.beginMove(metastore.Rename{Src: places[1], Dst: places[0]}))
			}
		}
	}
	return paths, func() {
		for _, done := range moves {
			done()
		}
	}
}

// changeOf describes an applied command for mounts. named are the paths that its caller knew of, and settled those of [Term.beginSettling].
func changeOf(ctx context.Context, store *metastore.Store, c command, result *metastore.Result, named, settled []string) sessions.Change {
	change := sessions.Change{Paths: slices.Concat(named, result.Touched), Files: result.Files, Changed: settled, Except: knowerOf(ctx, c, result)}
	switch c := c.(type) {
	case metastore.PublishFile:
		change.Paths = append(change.Paths, result.Path)
	case metastore.PatchFile:
		change.Paths, change.InPlace = append(change.Paths, result.Path), true
	case metastore.LoadEntries:
		change.Changed = append(change.Changed, c.Dir)
	case metastore.ApplyList: // the caller names all its paths
	default:
		change.InPlace = changesOnlyAttributes(c)
		if _, advances := c.(metastore.Advance); advances || len(named) == 0 { // its paths may not name its files
			for _, number := range result.Files {
				if f, err := store.File(number); err == nil {
					change.Changed = append(change.Changed, f.Path)
				}
			}
		}
	}
	return change
}

func changesOnlyAttributes(c command) bool {
	switch c.(type) {
	case metastore.SetAttribute, metastore.SetACL:
		return true
	}
	return false
}

// knowerOf is the client that needs no invalidation for a command, because it has asked for it and said so; empty: all need one.
func knowerOf(ctx context.Context, c command, result *metastore.Result) string {
	switch c.(type) {
	case metastore.CreateDirectory, metastore.Delete, metastore.Rename, metastore.SetAttribute, metastore.PublishFile, metastore.PatchFile,
		metastore.ApplyList:
		if wire.IsQuiet(ctx) && len(result.Touched) == 0 && ctx.Err() == nil { // it knows no other names of a file, and nothing once it has given up
			return wire.ClientOf(ctx)
		}
	}
	return ""
}

// awaited reports whether a command is answered only when the mounts know of it. Others record what has happened elsewhere, or change no file.
func awaited(c command) bool {
	switch c.(type) {
	case metastore.CreateFile, metastore.CompleteFile, metastore.CreateDirectory, metastore.CreateSymlink, metastore.Delete, metastore.Rename,
		metastore.SetAttribute, metastore.SetACL, metastore.PublishFile, metastore.PatchFile, metastore.Link, metastore.AddMount, metastore.RemoveMount,
		metastore.PutObject, metastore.ApplyList:
		return true
	}
	return false
}
