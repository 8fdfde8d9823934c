package object

import (
	"context"
	"io/fs"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// Create implements [ufs.UFS].
func (u *UFS) Create(ctx context.Context, name string, mode fs.FileMode) (ufs.Writer, error) {
	if _, err := u.enterNew(ctx, "create", name); err != nil {
		return nil, err
	}
	return u.creator().Create(ctx, name, mode)
}

func (u *UFS) creator() ufs.CreateSource {
	return ufs.CreateSource{Changer: u, Stat: u.Stat, Path: u.path, Whole: int(u.planParts(-1).Part)}
}

// replaced describes the object that a write will replace; nil if the name has not that version.
func (u *UFS) replaced(ctx context.Context, op, name string, v ufs.Version) (*store.Object, error) {
	if v == "" {
		return nil, nil
	}
	o, err := u.head(ctx, op, name)
	if err == nil && u.is(o, v) {
		return &o, nil
	} else if ufs.Errno(err) == syscall.ENOENT {
		err = nil
	}
	return nil, err
}

// wantParent is nil if the directory that name is in exists.
func (u *UFS) wantParent(ctx context.Context, op, name string) error {
	parent := ufs.Parent(name)
	if parent == "" {
		return nil
	}
	info, ok, err := u.find(ctx, op, parent)
	switch {
	case err != nil:
		return err
	case !ok:
		return u.failed(op, name, syscall.ENOENT, "")
	case !info.Dir:
		return u.failed(op, name, syscall.ENOTDIR, "")
	}
	return nil
}

// wantFree is nil if nothing has the name.
func (u *UFS) wantFree(ctx context.Context, op, name string) error {
	_, taken, err := u.find(ctx, op, name)
	if err == nil && taken {
		err = u.failed(op, name, syscall.EEXIST, "")
	}
	return err
}
