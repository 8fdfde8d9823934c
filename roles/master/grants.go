package master

import (
	"context"

	"goosefs/internal/wire"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"
)

// grantListed grants a mount the directory of which it has just been sent a page, if that was the last one. See package grant.
func grantListed(ctx context.Context, co *core.Core, page metasync.Page, max metasync.MaxAge) {
	if !wire.GrantAsked(ctx) || page.More || page.Dir.Inode == nil {
		return
	}
	dir := page.Dir
	if page.Whole == nil { // the load may have ended while the page was read
		now, err := co.Store.Resolve(dir.Path)
		if err != nil || now.Inode == nil || now.Inode.ID != dir.Inode.ID {
			return
		}
		dir = now
	}
	if co.Metadata.Complete(dir, max) {
		wire.GiveGrant(ctx, co.Plain(dir))
	}
}

// grantNew grants a mount the directory that it has just made, if that is still empty.
func grantNew(ctx context.Context, co *core.Core, p string) {
	dir, err := co.Store.Resolve(p)
	if err == nil && wire.GrantAsked(ctx) && co.Metadata.Complete(dir, co.MaxAgeFor(p, nil)) && dir.Inode.Children == 0 {
		wire.GiveGrant(ctx, co.Plain(dir))
	}
}

// declinesListing reports whether a listing is to stay empty, because its caller requires a grant that cannot be given.
func declinesListing(ctx context.Context, co *core.Core, p string, max metasync.MaxAge) bool {
	if !wire.GrantRequired(ctx) {
		return false
	}
	dir, err := co.Store.Resolve(p)
	return err != nil || !co.Metadata.Complete(dir, max)
}
