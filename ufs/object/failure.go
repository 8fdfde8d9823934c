package object

import (
	"context"
	"errors"
	"io/fs"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/internal/store"
	"goosefs/ufs/limit"
)

// do runs one operation on the store until it succeeds, fails for good, or takes too long.
func (u *UFS) do(ctx context.Context, op, name string, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, u.opt.CallTimeout)
	defer cancel()
	return u.doLong(ctx, op, name, f)
}

// doLong is do for an operation that takes as long as it has bytes. Only silence ends it.
func (u *UFS) doLong(ctx context.Context, op, name string, f func(context.Context) error) error {
	return u.retry(ctx, func() error { return u.once(ctx, op, name, f) })
}

// retry repeats a request as the mount's options and the store's wishes say.
func (u *UFS) retry(ctx context.Context, f func() error) error {
	return u.link.line.Do(ctx, u.opt.Retry, u.opt.CallTimeout, f)
}

// once makes one attempt.
func (u *UFS) once(ctx context.Context, op, name string, f func(context.Context) error) error {
	if ctx.Err() != nil {
		return ufs.Ended(op, u.path(name), context.Cause(ctx))
	}
	return u.explain(ctx, op, name, f(ctx))
}

// explain turns the error of a request or of its body into the caller's.
func (u *UFS) explain(ctx context.Context, op, name string, err error) error {
	var known *fs.PathError
	if err == nil || errors.As(err, &known) {
		return err
	}
	path := u.path(name)
	if errors.Is(err, limit.ErrTurn) {
		return &fs.PathError{Op: op, Path: path, Err: &ufs.Reason{Errno: syscall.ETIMEDOUT, Text: limit.ErrTurn.Error(), Temporary: true, Cause: err}}
	}
	if ctx.Err() != nil {
		return ufs.Ended(op, path, context.Cause(ctx))
	}
	var reason *ufs.Reason
	if errors.As(err, &reason) {
		return &fs.PathError{Op: op, Path: path, Err: reason}
	}
	return &fs.PathError{Op: op, Path: path, Err: store.Unanswered(err)}
}
