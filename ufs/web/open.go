package web

import (
	"bytes"
	"context"
	"io"
	"io/fs"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/link/fetch"
)

// Open reads n bytes from off of version v. An answer that breaks off or stalls is continued by a new range that is
// pinned to the same version.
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
	return u.Link().Resume(ctx, link.Range{
		Off: off, N: n, Weak: want.weak(), Costly: u.Sequential(),
		Open: func(ctx context.Context, off, n int64) (*ufs.Exact, error) { return u.transfer(ctx, at, want, off, n) },
	})
}
