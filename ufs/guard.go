package ufs

import "context"

// A process that was paused learns only some time later that another one has taken over its work. Its context has not ended yet, and
// it would go on with a change that is long done and may have been undone since. A guard finds that out in time.

type guardKey struct{}

// WithGuard returns a context whose guard is called right before each step of a [Changer] that cannot be taken back. The guard ends
// the context if the step must not be made. It is called from many goroutines.
func WithGuard(ctx context.Context, guard func()) context.Context {
	return context.WithValue(ctx, guardKey{}, guard)
}

// Proceed is ctx.Err, after the guard of the context has been called.
func Proceed(ctx context.Context) error {
	if guard, found := ctx.Value(guardKey{}).(func()); found && ctx.Err() == nil {
		guard()
	}
	return ctx.Err()
}
