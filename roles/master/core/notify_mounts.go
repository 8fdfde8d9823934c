package core

import (
	"context"
	"path"
	"slices"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/sessions"
)

// notifyMounts pushes a change to the mounts that it concerns. Its paths are sent together with their directories. t may be nil.
func (t *Term) notifyMounts(c sessions.Change) sessions.Pending {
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
	if usual := co.Settings.MaxAgeFor(p, nil); usual >= 0 && usual <= max {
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

// A grant is recalled in two places. A call recalls those around its paths before it looks at the namespace ([Core.RecallFor]). And the store
// turns away each command that concerns one, which also covers the masters' own work and a grant that has come in between.

func (co *Core) newRecalls(t *Term) *sessions.Recalls {
	return sessions.NewRecalls(t.Ctx, sessions.RecallOptions{
		Began: t.began, Grants: co.Store.Grants, Notify: t.Keeper.Table.Recall, LeasedUntil: t.Keeper.Table.LeasedUntil, Go: co.Go,
		Revoke: func(g metastore.Grant) error {
			co.Log.Warn("taking a tree from a mount that has not released it", "path", g.Tree, "session", g.Session)
			_, err := co.ProposeReserved(t.Ctx, metastore.RevokeGrants{Header: co.Header(), Holder: g.Queue, Tree: g.Tree})
			return err
		},
	})
}

// Recall returns when some grants have ended.
func (co *Core) Recall(ctx context.Context, held []metastore.Grant, cause sessions.RecallCause) error {
	t := co.CurrentTerm()
	if t == nil {
		return co.NotLeader()
	}
	err := t.Recalls.Await(ctx, held, cause)
	if err != nil && t.Ctx.Err() != nil {
		return co.NotLeader()
	}
	return err
}

// RecallFor returns when the namespace has all changes that mounts had made before a call, where that call reaches.
func (co *Core) RecallFor(ctx context.Context, s sessions.RecallScope) error {
	if s.Empty() || wire.AsksForKnown(ctx) { // those calls look for grants when their master has caught up
		return nil
	}
	if _, err := co.Leads(); err != nil { // or the store may lack a grant, and this master may lead a moment later
		return err
	}
	if len(co.Store.Grants()) == 0 {
		return nil
	}
	for _, number := range s.Files {
		if f, err := co.Store.File(number); err == nil && !f.Gone {
			s.Paths = append(s.Paths, f.Path)
		}
	}
	var held []metastore.Grant
	for _, p := range s.Paths {
		held = append(held, co.Store.GrantsAround(path.Clean(p), s.Reach, wire.HolderOf(ctx))...)
	}
	return co.Recall(ctx, held, s.Cause)
}

// beginChange is called before a command is proposed, and pushed when mounts have been notified of it. t may be nil.
func (t *Term) beginChange() (pushed func()) {
	if t == nil {
		return func() {}
	}
	return t.unpushed.Begin()
}

// AnnounceGrants returns when other mounts have dropped what they know of the directories of new grants, and the caller has been sent all earlier
// changes.
func (t *Term) AnnounceGrants(ctx context.Context, dirs []string) error {
	if err := t.unpushed.Await(ctx); err != nil {
		return err
	}
	t.awaitMounts(ctx, t.notifyMounts(sessions.Change{Paths: dirs, InPlace: true, Except: wire.ClientOf(ctx)}))
	return ctx.Err()
}

type underGrantKey struct{}

// UnderGrant returns the context of a list whose changes are all in trees that its queue holds. It waits for no other mount, since those have
// nothing there.
func UnderGrant(ctx context.Context) context.Context {
	return context.WithValue(ctx, underGrantKey{}, true)
}

func isUnderGrant(ctx context.Context) bool { return ctx.Value(underGrantKey{}) != nil }

// Plain reports whether a directory has no rule of its own for changes in it, so that a mount can predict their outcome.
func (co *Core) Plain(dir metastore.Resolution) bool {
	n := dir.Inode
	if n == nil || !n.Dir || dir.Mount.ID == 0 || co.Guard.ReadOnly(dir.Mount) || len(n.DefaultACL) > 0 || n.SyncTime == metastore.Unverified {
		return false
	}
	if own, has := n.Xattr[metastore.InnerWriteType]; has && string(own) != pb.WritePType_ASYNC_THROUGH.String() {
		return false
	}
	link, _ := co.Store.FollowedLinkAt(dir.Path)
	return link == ""
}
