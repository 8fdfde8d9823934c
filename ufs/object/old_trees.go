package object

import (
	"context"
	"iter"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// This file carries out the pending removals that journal formats up to 7 have stored.

// RemoveTree removes a directory with what is in it. See [ufs.Trees].
func (u *UFS) RemoveTree(ctx context.Context, name string, newest time.Time, hidden bool, next func(done int) error) error {
	const op = "remove"
	name, err := u.enterTarget(ctx, op, name)
	if err != nil {
		return err
	}
	if err := next(0); err != nil {
		return err
	}
	r := &removals{u: u, ctx: ctx, op: op, dir: name, next: next}
	for o, err := range u.removable(ctx, op, name, hidden) {
		if err == nil && (newest.IsZero() || !o.LastModified.Truncate(time.Second).After(newest)) {
			err = r.add(o.Key)
		}
		if err != nil {
			return err
		}
	}
	if err := r.flush(); err != nil {
		return err
	}
	if _, err := u.removeMarkers(ctx, op, name, r, true); err != nil {
		return err
	}
	if err := u.removeFolderMarker(ctx, op, name); err != nil {
		return err
	}
	return u.keepParent(ctx, op, name)
}

// removable yields the objects of a directory; unless hidden, only those that a listing shows.
func (u *UFS) removable(ctx context.Context, op, name string, hidden bool) iter.Seq2[store.Object, error] {
	folder := u.folder(name)
	return func(yield func(store.Object, error) bool) {
		if hidden {
			for o, err := range u.keys(ctx, op, name, folder) {
				if (err != nil || !strings.HasSuffix(o.Key, "/")) && !yield(o, err) {
					return
				}
			}
			return
		}
		for info, err := range u.ListAll(ctx, name) {
			if ufs.Errno(err) == syscall.ENOENT {
				return
			}
			if (err != nil || !info.Dir && info.Omitted == nil) && !yield(store.Object{Key: folder + info.Name, LastModified: info.ModTime}, err) {
				return
			}
		}
	}
}
