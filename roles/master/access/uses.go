package access

import (
	"context"
	"syscall"

	"goosefs/metastore"
)

// Use is what a master does with one path in a user's name, while it goes through a tree for a call, a job or a time to live.
type Use int

// The uses, and what each needs besides x on all directories above the path.
const (
	List     Use = iota // r
	ListTree            // r, and r and x on the directories that are known below it
	Read                // r of a file
	Free                // r; of a pinned file also the right to unpin it
	Remove              // w of the directory; if that is sticky, ownership of it or of the path
	Set                 // ownership, as for a pin or a time to live
)

// Check returns an error unless the user of ctx may use a path so. It goes by what the namespace knows now, and asks no under file system.
func (k *Checker) Check(ctx context.Context, use Use, p string) error {
	c := k.callerOf(ctx)
	if k.exempt(c) {
		return nil
	}
	switch use {
	case List:
		return k.checkPath(c, requirement{op: "list", path: p, action: toRead})
	case ListTree:
		if r := (requirement{op: "list", path: p, action: toRead, recursive: true}); k.concerns(r) {
			return k.checkKnownTree(ctx, c, r)
		}
		return nil
	case Read:
		return k.checkPath(c, requirement{op: "read", path: p, action: toStat})
	case Free:
		return k.checkFree(c, p)
	case Remove:
		return k.checkPath(c, requirement{op: "delete", path: p, action: toRemove})
	}
	return k.checkPath(c, requirement{op: "set", path: p, action: toOwn})
}

// MayListBoth reports whether the user of ctx could list a directory at the time of a change, and is not barred from its path now.
func (k *Checker) MayListBoth(ctx context.Context, then *metastore.Directory) bool {
	c, r := k.callerOf(ctx), requirement{op: "list", path: then.Path, action: toRead}
	return k.exempt(c) || k.checkChain(c, r, then.Chain(), true) == nil && k.checkPath(c, r) == nil
}

// checkFree lets those drop a pinned file who could unpin it: its owner, and the owner of the pinned path.
func (k *Checker) checkFree(c caller, p string) error {
	r := requirement{op: "free", path: p, action: toRead}
	if err := k.checkPath(c, r); err != nil || k.PinOf == nil {
		return err
	}
	owns := func(p string) bool { return k.checkPath(c, requirement{op: "free", path: p, action: toOwn}) == nil }
	if pin := k.PinOf(p); pin != "" && !owns(pin) && !owns(p) {
		return permissionError(r, syscall.EPERM, "path=%s is pinned, and user=%s may not unpin it", p, c.user)
	}
	return nil
}
