package client

import (
	"cmp"
	"context"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
)

type defaultWriteKey struct{}

// WithDefaultWriteType gives a write type to the changes of names and attributes under the context. It counts if the user
// ([Config.Writes]), the directory and the namespace say nothing. Without it that type is [CacheThrough].
func WithDefaultWriteType(ctx context.Context, t WriteType) context.Context {
	return context.WithValue(ctx, defaultWriteKey{}, t)
}

func defaultWriteType(ctx context.Context) WriteType {
	otherwise, _ := ctx.Value(defaultWriteKey{}).(WriteType)
	return cmp.Or(otherwise, CacheThrough)
}

// changing is the context of a call that changes something. It says which client calls, and what that wishes of the write type.
func (f *FS) changing(ctx context.Context) context.Context {
	return f.changingAs(ctx, f.cfg.Writes, defaultWriteType(ctx))
}

// changingAs is changing for a call that has write types of its own.
func (f *FS) changingAs(ctx context.Context, chosen, otherwise WriteType) context.Context {
	return wire.AsClient(wire.WithWriteWish(ctx, wire.WriteWish{Chosen: pb.WritePType(chosen), Default: pb.WritePType(otherwise)}), f.id)
}
