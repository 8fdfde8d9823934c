package object

import (
	"context"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/internal/store"
)

// Remove removes an object or an empty directory. What waits in it for a name keeps no directory from being empty.
func (u *UFS) Remove(ctx context.Context, name string) error {
	const op = "remove"
	name, err := u.enterTarget(ctx, op, name)
	if err != nil {
		return err
	}
	if ufs.IsStaged(ufs.Base(name)) {
		return u.Discard(ctx, name)
	}
	info, ok, err := u.find(ctx, op, name)
	switch {
	case err != nil:
		return err
	case !ok:
		return u.failed(op, name, syscall.ENOENT, "")
	case info.Dir:
		err = u.removeDir(ctx, op, name)
	default:
		err = u.remove(ctx, op, name)
	}
	if err != nil {
		return err
	}
	return u.keepParent(ctx, op, name)
}

// removeDir removes the marker of a directory that has nothing else.
func (u *UFS) removeDir(ctx context.Context, op, name string) error {
	folder := u.folder(name)
	var staged []string
	var marks []store.Object
	for next, more := (query{prefix: folder}), true; more; {
		var keys []store.Object
		var err error
		if keys, next, more, err = u.page(ctx, op, name, next); err != nil {
			return err
		}
		for _, o := range keys {
			switch rest := strings.TrimPrefix(o.Key, folder); {
			case rest == "":
			case isMark(o.Key):
				marks = append(marks, store.Object{Key: o.Key})
			case ufs.IsStaged(rest):
				staged = append(staged, name+"/"+rest)
			default:
				return u.failed(op, name, syscall.ENOTEMPTY, "")
			}
		}
	}
	for _, one := range staged {
		if err := u.discard(ctx, op, one); err != nil && ufs.Errno(err) != syscall.ENOENT {
			return err
		}
	}
	defer u.markings.forget(func(other string) bool { return other == folder })
	if err := u.removeKeys(ctx, op, marks); err != nil {
		return err
	}
	if err := u.removeFolderMarker(ctx, op, name); err != nil {
		return err
	}
	return u.remove(ctx, op, name+"/")
}

// remove removes one key; that it is not there is fine.
func (u *UFS) remove(ctx context.Context, op, name string) error {
	err := u.do(ctx, op, name, func(ctx context.Context) error {
		return u.store.Remove(ctx, u.key(name))
	})
	u.noteRemoval(u.key(name), err)
	return err
}
