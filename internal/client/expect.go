package client

import (
	"context"
	"syscall"

	"goosefs/internal/wire"
)

// ErrMoved says that a call under [Expect] has done nothing, because the file or directory is not at that path any more. [FS.Find] says where it is.
const ErrMoved = syscall.EREMCHG

// Expect ties the calls under the context to the file or directory with a number, which was at a path. If it has been moved, a change
// fails with [ErrMoved], and so does a call that finds nothing.
func Expect(ctx context.Context, path string, number int64) context.Context {
	return wire.Expect(ctx, wire.Expected{Path: path, Number: number})
}
