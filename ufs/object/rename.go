package object

import (
	"cmp"
	"context"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// Rename copies an object, or all in a directory, within the store, and then deletes it under the old name. A failure leaves
// the old names whole; some of the new ones may be there, too.
func (u *UFS) Rename(ctx context.Context, from, to string) error {
	const op = "rename"
	from, err := u.enterTarget(ctx, op, from)
	if err != nil {
		return err
	}
	if to, err = u.enterTarget(ctx, op, to); err != nil {
		return err
	}
	info, ok, err := u.find(ctx, op, from)
	switch {
	case err != nil:
		return err
	case !ok:
		return u.failed(op, from, syscall.ENOENT, "")
	case strings.HasPrefix(to, from+"/"):
		return u.failed(op, to, syscall.EINVAL, "a directory cannot be moved into itself")
	}
	if err := u.wantPlace(ctx, op, to); err != nil {
		return err
	}
	if !info.Dir {
		return u.renameObject(ctx, from, to, info.Version)
	}
	if err = u.MoveDir(ctx, from, to, nil); err == nil {
		_, err = u.RemoveMoved(ctx, from, to, nil)
	}
	return err
}

// wantPlace is nil if something can be moved to a name.
func (u *UFS) wantPlace(ctx context.Context, op, to string) error {
	if err := u.wantParent(ctx, op, to); err != nil {
		return err
	}
	return u.wantFree(ctx, op, to)
}

// renameObject moves a version of an object to a name that is free.
func (u *UFS) renameObject(ctx context.Context, from, to string, v ufs.Version) error {
	old := ufs.Object{Name: from, Version: v}
	if _, err := u.MoveFile(ctx, old, ufs.Object{Name: to}); err != nil {
		return err
	}
	if err := u.RemoveFiles(ctx, []ufs.Object{old})[0]; ufs.Errno(err) != syscall.ESTALE { // else another program's new object stays
		return err
	}
	return nil
}

// removeKeys removes up to mostKeys keys in one request.
func (u *UFS) removeKeys(ctx context.Context, op string, keys []store.Object) error {
	return cmp.Or(u.removeBatch(ctx, op, keys)...)
}

// Moved describes what an object of version v is at its new name.
func (u *UFS) Moved(ctx context.Context, to string, v ufs.Version) (ufs.Info, error) {
	const op = "rename"
	to, err := u.enterTarget(ctx, op, to)
	if err != nil {
		return ufs.Info{}, err
	}
	info, ok, err := u.find(ctx, op, to)
	switch {
	case err != nil:
		return ufs.Info{}, err
	case !ok:
		return ufs.Info{}, u.failed(op, to, syscall.ENOENT, "")
	case info.Version == v:
		return info, nil
	case !info.Dir:
		o, err := u.head(ctx, op, to)
		if err != nil {
			return ufs.Info{}, err
		}
		if u.is(o, v) || stagedVersion(o.Size, o.Metadata[tokenKey]) == v {
			return u.info(to, o), nil
		}
	}
	return ufs.Info{}, u.failed(op, to, syscall.ESTALE, "the object changed")
}
