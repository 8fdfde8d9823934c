package core

import (
	"context"
	"path"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/metastore"
)

// No recursive change passes through a followed link (see metastore/followed_link.go):
//
//   - The masters' own walks stop at it, and a change of its name changes the link itself.
//   - A writable mount shows it as a link, so programs stop there too.
//   - Other clients see a directory, and may walk into it. So a removal, a change of attributes or a move out of it is refused, unless
//     the caller says that its user has named the link ([linkscope]), or has the master do the walk.
//   - The namespace may not know of a link yet. So the write-back log looks at the folder before each such change, and a command
//     names the link that was known before its check ([metastore.Header.PassedLink]).

// CheckLinks refuses a change that passes through a followed link at or above p, unless that is on the path which a user has named.
func (co *Core) CheckLinks(op, p, named string) error {
	link, target := co.Store.FollowedLinkAt(p)
	if link == "" || metastore.PathWithin(path.Clean(named), link) {
		return nil
	}
	if target = linkTarget(co.Store.MountAt(link), target); !path.IsAbs(target) {
		target = path.Join(path.Dir(link), target)
	}
	return metastore.NewError(op, p, syscall.EPERM, "%s is a symbolic link to %s, and this change does not follow links: use the path of its target", link, target)
}

// CheckLinksForAttributes is [Core.CheckLinks] for a change of the attributes of r, and perhaps of its tree.
func (co *Core) CheckLinksForAttributes(ctx context.Context, op string, r metastore.Resolution, recursive bool) error {
	switch {
	case r.Inode == nil:
		return nil
	case recursive && r.Inode.Dir:
		return co.CheckLinks(op, r.Path, path.Dir(r.Path))
	}
	return co.CheckLinks(op, r.Path, wire.LinkScopeOf(ctx))
}

// CheckLinksForMove is [Core.CheckLinks] for a rename. One that stays behind a link takes nothing out of its target.
func (co *Core) CheckLinksForMove(ctx context.Context, from, to string) error {
	dir := path.Dir(path.Clean(from))
	if co.CheckLinks("rename", dir, to) == nil {
		return nil
	}
	return co.CheckLinks("rename", dir, wire.LinkScopeOf(ctx))
}

// checkLinksForDelete is [Core.CheckLinks] for the removal of r.
func (co *Core) checkLinksForDelete(ctx context.Context, c metastore.Delete, r metastore.Resolution) error {
	if r.Inode == nil || !r.Inode.Completed || c.GoosefsOnly || c.Recursive && r.Inode.Dir {
		return nil
	}
	return co.CheckLinks("delete", path.Dir(r.Path), wire.LinkScopeOf(ctx))
}

// linkTarget returns the target of a followed link for clients: an absolute one is a path of the namespace.
func linkTarget(m metastore.Mount, target string) string {
	if path.IsAbs(target) {
		return path.Join(m.Path, target)
	}
	return target
}
