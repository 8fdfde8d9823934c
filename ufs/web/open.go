package web

import (
	"bytes"
	"context"
	"io"
	"io/fs"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/internal/fetch"
)

// Open reads n bytes from off of version v. An answer that breaks off is taken
// up where it broke, by a new range pinned to the same version, a few times; one
// that falls silent is not, so that a sick server costs one idle timeout.
func (u *UFS) Open(ctx context.Context, name string, v ufs.Version, off, n int64) (io.ReadCloser, error) {
	const op = "open"
	name, err := u.clean(op, name)
	if err != nil {
		return nil, err
	}
	if err := u.checkOnly(op, name); err != nil {
		return nil, err
	}
	at := u.urlOf(name, false)
	if ctx.Err() != nil { // a transfer that is parked, or quick, would not notice
		return nil, ufs.Ended(op, Mask(at.String()), context.Cause(ctx))
	}
	want, ok := parsePin(v)
	if !ok {
		return nil, fetch.Failed(op, at, &ufs.Reason{Errno: syscall.EINVAL, Text: "not a version of a web object"})
	}
	if err := ufs.CheckRange(want.size, off, n); err != nil {
		return nil, &fs.PathError{Op: op, Path: Mask(at.String()), Err: err}
	}
	if n == 0 {
		return io.NopCloser(bytes.NewReader(nil)), nil
	}
	return fetch.Open(ctx, off, n, want.weak(), func(ctx context.Context, off, n int64) (part *ufs.Exact, err error) {
		err = u.retry(ctx, func() error {
			part, err = u.transfer(ctx, at, want, off, n)
			return err
		})
		return part, err
	})
}
