package object

import (
	"bytes"
	"context"
	"io/fs"

	"goosefs/ufs"
)

// Mkdir puts the marker of a directory.
func (u *UFS) Mkdir(ctx context.Context, name string, _ fs.FileMode) error {
	const op = "mkdir"
	name, err := u.enterTarget(ctx, op, name)
	if err != nil {
		return err
	}
	if err := u.wantParent(ctx, op, name); err != nil {
		return err
	}
	if err := u.wantFree(ctx, op, name); err != nil {
		return err
	}
	return u.mark(ctx, name)
}

// mark puts the marker of a directory, or puts it again.
func (u *UFS) mark(ctx context.Context, name string) error {
	if err := u.CheckName("mkdir", name+"/"); err != nil {
		return err
	}
	u.writes.wait(ctx, name+"/")
	err := u.do(ctx, "mkdir", name, func(ctx context.Context, _ *call) error {
		_, err := u.store.PutObject(ctx, u.opt.Bucket, u.key(name)+"/", bytes.NewReader(nil), 0, contentMD5(nil), "", u.put(""))
		return err
	})
	u.noteWrite(name+"/", "", err)
	return err
}

// keepParent sees to it that the directory which name was in outlives it.
func (u *UFS) keepParent(ctx context.Context, op, name string) error {
	parent := ufs.Parent(name)
	if parent == "" {
		return nil
	}
	if there, err := u.holdsKeys(ctx, op, name, u.folder(parent)); there || err != nil {
		return err
	}
	return u.mark(ctx, parent)
}
