package object

import (
	"context"
	"crypto/rand"
	"io/fs"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/internal/store"
)

// Create starts an object.
func (u *UFS) Create(ctx context.Context, name string, _ fs.FileMode) (ufs.Writer, error) {
	const op = "create"
	name, err := u.enterNew(ctx, op, name)
	if err != nil {
		return nil, err
	}
	if err := u.wantParent(ctx, op, name); err != nil {
		return nil, err
	}
	var there ufs.Info
	if !ufs.IsStaged(ufs.Base(name)) {
		if there, _, err = u.find(ctx, op, name); err != nil {
			return nil, err
		} else if there.Dir {
			return nil, u.failed(op, name, syscall.EISDIR, "")
		}
	}
	old, err := u.replaced(ctx, op, name, there.Version)
	if err != nil {
		return nil, err
	}
	w := u.newUpload(ctx, name)
	w.options = u.nextVersion(old, name, ufs.Draft{Token: w.token}, nil)
	return &writer{upload: w}, nil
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

// PutNew makes a small object. See [ufs.Putter].
func (u *UFS) PutNew(ctx context.Context, name string, content []byte) (ufs.Info, error) {
	const op = "create"
	name, err := u.enterNew(ctx, op, name)
	if err == nil {
		err = u.wantFree(ctx, op, name) // a condition knows nothing of directories, and some stores ignore it
	}
	if err != nil {
		return ufs.Info{}, err
	}
	return u.putWhole(ctx, name, content, u.newFile(name, rand.Text()), true)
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

// writer is an object being written, for one goroutine.
type writer struct {
	*upload
	ended bool
	stage *staging // not nil: the object waits for its name
}

// Write implements io.Writer.
func (w *writer) Write(p []byte) (int, error) {
	if w.ended {
		return 0, w.u.failed("write", w.name, syscall.EBADF, "")
	}
	return w.write(p)
}

// Commit makes the object visible, or lets it wait for its name.
func (w *writer) Commit(ctx context.Context) (info ufs.Info, err error) {
	const op = "commit"
	if w.ended {
		return info, w.u.failed(op, w.name, syscall.EBADF, "")
	}
	if ctx.Err() != nil {
		err = ufs.Ended(op, w.u.path(w.name), context.Cause(ctx))
	}
	if err == nil && w.stage == nil {
		err = w.u.wantParent(ctx, op, w.name)
	}
	if err == nil && w.stage != nil {
		info, err = w.stage.keep(ctx, w.upload)
	} else if err == nil {
		info, err = w.finish(ctx, false)
	}
	if err != nil {
		w.Abort() // its failure leaves parts, which Sweep removes
		return ufs.Info{}, err
	}
	w.ended = true
	w.cancel(nil)
	return info, nil
}

// Abort forgets the bytes written.
func (w *writer) Abort() error {
	if w.ended {
		return w.u.failed("abort", w.name, syscall.EBADF, "")
	}
	w.ended = true
	return w.abort()
}
