package access

import (
	"context"
	"path"

	"goosefs/metastore"
)

// checkTree checks all that is below a directory. Before a removal it loads what the namespace may not know, unless what it knows
// refuses the call already.
func (k *Checker) checkTree(ctx context.Context, c caller, r requirement, found metastore.Resolution, dir *metastore.Inode) error {
	if err := k.checkChildren(ctx, c, r, dir, found.Path); err != nil || r.action != toRemoveAll || found.Inode == nil || !dir.Dir {
		return err
	}
	load := k.LoadTree
	if r.unchecked && k.CompareTree != nil {
		load = k.CompareTree
	}
	if err := load(ctx, found); err != nil {
		return err
	}
	return k.checkKnownTree(ctx, c, r) // the directory itself may have seemed empty
}

// checkKnownTree checks a path and what the namespace knows below it.
func (k *Checker) checkKnownTree(ctx context.Context, c caller, r requirement) error {
	chain, p, whole, err := k.Namespace.Chain(r.path)
	if err == nil {
		err = k.checkChain(c, r, chain, whole)
	}
	if err != nil || !whole {
		return err
	}
	return k.checkChildren(ctx, c, r, &chain[len(chain)-1], p)
}

// listPage is how many children of a directory are read at once.
const listPage = 1000

// checkChildren checks what is below dir, which has the path p.
func (k *Checker) checkChildren(ctx context.Context, c caller, r requirement, dir *metastore.Inode, p string) error {
	if !dir.Dir {
		return nil
	}
	if !k.Off() {
		if err := checkDescent(c, r, dir, p); err != nil {
			return err
		}
	}
	for after := ""; ; {
		children, err := k.Namespace.List(dir.ID, after, listPage)
		if err != nil && absent(err) || err == nil && len(children) == 0 {
			return ctx.Err()
		}
		if err != nil {
			return err
		}
		for i := range children {
			n, at := &children[i], path.Join(p, children[i].Name)
			err := k.checkChild(c, r, dir, n, at)
			if err == nil {
				err = k.checkChildren(ctx, c, r, n, at)
			}
			if err != nil {
				return err
			}
		}
		after = children[len(children)-1].Name
	}
}

// checkChild checks one entry of a directory. A call that reads a tree only lists its directories.
func (k *Checker) checkChild(c caller, r requirement, dir, n *metastore.Inode, at string) error {
	if r.action == toRead && !n.Dir {
		return nil
	}
	if !k.Off() {
		if err := checkSticky(c, r, dir, n, at); err != nil {
			return err
		}
		if err := checkInode(c, r, n, func(want right) error { return missingRight(c, r, want, at, n) }); err != nil {
			return err
		}
	}
	if c.neighbor == nil {
		return nil
	}
	r.path = at
	return k.checkPath(c, r)
}
