package client

import (
	"cmp"
	"context"

	"goosefs/wire"
	"goosefs/wire/pb"
)

type defaultWriteKey struct{}

// WithDefaultWriteType gives a write type to the changes of names and attributes under the context. It counts if the user
// ([Config.Writes]), the directory and the namespace say nothing. Without it that type is [CacheThrough].
func WithDefaultWriteType(ctx context.Context, t WriteType) context.Context {
	return context.WithValue(ctx, defaultWriteKey{}, t)
}

// changing is the context of a call that changes a path. It says which client calls, and what that wishes of the write type. done
// must be called after the call, whatever came of it.
func (f *FS) changing(ctx context.Context, at string) (call context.Context, done func()) {
	otherwise, _ := ctx.Value(defaultWriteKey{}).(WriteType)
	return f.changingAs(ctx, at, f.cfg.Writes, cmp.Or(otherwise, CacheThrough))
}

// changingAs is changing for a call that has write types of its own.
func (f *FS) changingAs(ctx context.Context, at string, chosen, otherwise WriteType) (call context.Context, done func()) {
	return f.adding(wire.WithWriteWish(ctx, wire.WriteWish{Chosen: pb.WritePType(chosen), Default: pb.WritePType(otherwise)}), at)
}
