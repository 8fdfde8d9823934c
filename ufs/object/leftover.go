package object

import (
	"context"
	"strings"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// removeLeftover removes a directory that the store still lists although it has no key. SeaweedFS keeps such a one for a while, unless its
// marker is removed, which it never had. A failure only leaves it empty, and is logged.
//
// The directory must have been seen: SeaweedFS takes the removal of "a/" for that of a file "a", too.
func (u *UFS) removeLeftover(ctx context.Context, op, name string) {
	if !u.leftovers.Load() {
		return
	}
	info, _, err := u.find(ctx, op, name)
	if err == nil && info.Dir {
		var there bool
		if there, err = u.holdsKeys(ctx, op, name, u.folder(name)); !there && err == nil {
			err = u.removeEmptyPrefixes(ctx, op, name)
		}
	}
	if err != nil && ctx.Err() == nil {
		u.warn("an empty directory stays in the store", "bucket", u.opt.Bucket, "key", u.folder(name), "err", err)
	}
}

// removeEmptyPrefixes removes the markers that a directory and those below it would have, the deepest first. It stops at any object.
func (u *UFS) removeEmptyPrefixes(ctx context.Context, op, name string) error {
	var below []string
	for batch, err := range u.scan(ctx, op, name, query{prefix: u.folder(name)}, byKey|byTree) {
		if err != nil {
			return err
		}
		for _, l := range batch.Items {
			dir, common := strings.CutSuffix(l.key[len(u.folder(name)):], "/")
			if !common || !ufs.ValidElement(dir) {
				return nil
			}
			below = append(below, name+"/"+dir)
		}
	}
	for _, dir := range below {
		if err := u.removeEmptyPrefixes(ctx, op, dir); err != nil {
			return err
		}
	}
	return u.removeKeys(ctx, op, []store.Object{{Key: u.folder(name)}})
}
