package object

import (
	"context"
	"errors"
	"io/fs"
	"strings"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/object/store"
)

// do runs one operation on the store until it succeeds, fails for good, or takes too long.
func (u *UFS) do(ctx context.Context, op, name string, f func(context.Context) error) error {
	ctx, cancel := link.WithDefaultTimeout(ctx, u.opt.CallTimeout)
	defer cancel()
	return u.doLong(ctx, op, name, f)
}

// doLong is do for an operation that takes as long as it has bytes. Only silence ends it.
func (u *UFS) doLong(ctx context.Context, op, name string, f func(context.Context) error) error {
	return u.Link().Do(ctx, func(ctx context.Context) error { return u.once(ctx, op, name, f) })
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
	if ctx.Err() != nil && !errors.Is(err, link.ErrTurn) {
		return ufs.Ended(op, path, context.Cause(ctx))
	}
	var reason *ufs.Reason
	if errors.As(err, &reason) {
		if denied := store.Details(err).Denied; denied.Name != "" {
			reason = new(*reason)
			reason.Text = u.rights().Advice(denied).AppendTo(reason.Text)
		}
		return &fs.PathError{Op: op, Path: path, Err: reason}
	}
	return &fs.PathError{Op: op, Path: path, Err: store.Unanswered(err)}
}

// rights returns what the store's maker calls them.
func (u *UFS) rights() store.RightNames {
	scheme, _, _ := strings.Cut(strings.ToLower(u.opt.URI), "://")
	return store.RightsOf(scheme)
}
