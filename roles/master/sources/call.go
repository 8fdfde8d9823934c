package sources

import (
	"context"
	"errors"
	"fmt"
	"time"

	"goosefs/internal/secrets"
	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/link"
)

// Call runs one call on the under file system, about one object. The call may be repeated.
func (src *Source) Call(ctx context.Context, call func(context.Context, ufs.UFS) error) error {
	return src.run(ctx, func(src *Source) error {
		ctx, cancel := link.WithDefaultTimeout(link.WithPatience(ctx, src.patience), src.patience.Silence)
		defer cancel()
		release := take(ctx, src.slots)
		if release == nil {
			return src.crowded(src.patience.Silence)
		}
		defer release()
		began := time.Now()
		err := src.request(ctx, call)
		if ctx.Err() == context.DeadlineExceeded && src.patience.Deadline == 0 { // the link takes that for a caller who has left
			src.link.Load().Note(began, err)
		}
		return err
	})
}

func (src *Source) request(ctx context.Context, call func(context.Context, ufs.UFS) error) error {
	u, l := src.Shared.UFS(), src.link.Load()
	if src.builtIn {
		return call(ctx, u)
	}
	return l.Do(ctx, func(ctx context.Context) error {
		return l.Request(ctx, link.Stream, func(ctx context.Context) error { return call(ctx, u) })
	})
}

// CallFor runs a listing, or another call with a time limit of its own; 0 is none. Such calls never hold up a [Source.Call]. The call is not
// repeated, but sources continue a listing from the page that has failed.
func (src *Source) CallFor(ctx context.Context, limit time.Duration, call func(context.Context, ufs.UFS) error) error {
	return src.run(ctx, func(src *Source) error {
		ctx := link.WithPatience(ctx, link.Patience{Deadline: src.patience.Deadline})
		if limit > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, limit)
			defer cancel()
		}
		release := src.takeListingSlot(ctx)
		if release == nil {
			return src.crowded(limit)
		}
		defer release()
		began := time.Now()
		err := call(ctx, src.Shared.UFS())
		if !src.builtIn && ctx.Err() == nil {
			src.link.Load().Note(began, err)
		}
		return err
	})
}

// run makes a call on the present source. When that fails for reasons of the under file system itself, the error is EIO: it must not
// look like a busy or slow master.
func (src *Source) run(ctx context.Context, call func(*Source) error) error {
	src, err := src.present()
	if err != nil {
		return err
	}
	defer src.Shared.Release()
	switch err = call(src); {
	case err != nil && ctx.Err() != nil:
		return ctx.Err()
	case errors.As(err, new(*metastore.Error)) || !ufs.Retryable(err):
		return err
	}
	return &passingError{src.Failure(err), err}
}

// passingError is the [Source.Failure] of a call that may succeed later.
type passingError struct {
	error
	cause error
}

func (e *passingError) Unwrap() error { return e.error }

func (src *Source) crowded(limit time.Duration) error {
	return src.Failure(fmt.Errorf("%d calls to %s are running and none finished within %s", cap(src.slots), secrets.MaskURI(src.mount.UFS), limit))
}
