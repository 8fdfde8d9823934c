package object

import (
	"context"

	"goosefs/ufs/object/store"
)

// head describes one object, metadata included.
func (u *UFS) head(ctx context.Context, op, name string) (o store.Object, err error) {
	err = u.do(ctx, op, name, func(ctx context.Context) (err error) {
		o, err = u.store.Head(ctx, u.key(name), "")
		return err
	})
	return o, err
}
