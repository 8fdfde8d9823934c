package core

import (
	"context"
	"path"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/internal/claims"
	"goosefs/roles/master/internal/sleep"
	"goosefs/wire"
)

// namesAddedBy takes a command and the paths that it changes.
func namesAddedBy(c command, paths []string) (a claims.Added) {
	switch c := c.(type) {
	case metastore.SetAttribute, metastore.SetACL, metastore.CompleteFile, metastore.Delete, metastore.PatchFile:
		return a
	case metastore.LoadEntries:
		return claims.Added{In: []string{c.Dir}, Found: len(c.Entries) > 0}
	case metastore.PublishFile:
		if c.Replaces == 0 {
			a.In = []string{path.Dir(c.Path)}
		}
		return a
	case metastore.CopyStored:
		if c.Path != "" {
			a.In = []string{path.Dir(c.Path)}
		}
		return a
	case metastore.Rename:
		a.Below = path.Clean(c.Dst)
	case metastore.AddMount:
		a.Below = path.Clean(c.Path)
	}
	for _, p := range paths {
		a.In = append(a.In, path.Dir(p), p)
	}
	return a
}

// awaitNameLeases returns when no other client than the caller believes that the added names are free. t is the leadership in which
// they were proposed.
func (co *Core) awaitNameLeases(ctx context.Context, t *Term, a claims.Added) {
	if len(a.In) == 0 || co.Store.Format() < metastore.FormatOf(metastore.PublishFile{}) { // leases come with publications
		return
	}
	if t == nil || t.Ctx.Err() != nil {
		sleep.For(ctx, co.Options.NameLease)
		return
	}
	end := t.began.Add(co.Options.NameLease) // of the previous leader's leases
	if ready, _ := co.Leads(); ready == t {
		end = t.Claims().Break(wire.ClientOf(ctx), a)
	}
	if wait := time.Until(end); wait > 0 {
		sleep.For(ctx, wait)
	}
}
