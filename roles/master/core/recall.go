package core

import (
	"context"
	"path"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/sessions"
)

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
func (co *Core) AnnounceGrants(ctx context.Context, t *Term, dirs []string) error {
	if err := t.unpushed.Await(ctx); err != nil {
		return err
	}
	t.awaitMounts(ctx, co.notifyMounts(t, sessions.Change{Paths: dirs, InPlace: true, Except: wire.ClientOf(ctx)}))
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
	if n == nil || !n.Dir || dir.Mount.ID == 0 || co.ReadOnly(dir.Mount) || len(n.DefaultACL) > 0 || n.SyncTime == metastore.Unverified {
		return false
	}
	if own, has := n.Xattr[metastore.InnerWriteType]; has && string(own) != pb.WritePType_ASYNC_THROUGH.String() {
		return false
	}
	link, _ := co.Store.FollowedLinkAt(dir.Path)
	return link == ""
}

// DefersChanges reports whether the caller's changes in plain directories at and below one return before the source has them.
func (co *Core) DefersChanges(ctx context.Context, dir metastore.Resolution) bool {
	wish := wire.WriteWishOf(ctx)
	kind := wish.Default
	if policy := co.Settings.policyAt(dir.Path, dir.Mount.Policy).Write.String(); policy != "" {
		kind = pb.WritePType(pb.WritePType_value[policy])
	}
	if wish.Chosen != 0 {
		kind = wish.Chosen
	}
	return kind == pb.WritePType_ASYNC_THROUGH
}
