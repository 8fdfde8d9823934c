package client

import (
	"context"
	"io/fs"

	"google.golang.org/grpc"
)

// Barrier holds back the calls of a client until the masters have the changes that its mount has queued.
type Barrier interface {
	// Await is called before a call to the masters, and returns the context for it. reads is the path of a call that only looks at that path
	// and its entries. It is empty for any other call.
	Await(ctx context.Context, reads string) (context.Context, error)
	// AwaitVersion is called before workers are asked for the bytes of a version.
	AwaitVersion(ctx context.Context, id int64) error
}

// OrderBehind has the calls of a client wait for a barrier, which may be nil. It is called before the client is used. It returns a
// connection to the leader whose calls do not wait, for the changes themselves.
func (f *FS) OrderBehind(b Barrier) grpc.ClientConnInterface {
	f.barrier = b
	return unaryConn(func(ctx context.Context, call unaryCall) (struct{}, error) {
		return callLeader(f.changing(unordered(ctx)), f, "write", "the queued changes", call)
	})
}

// ordering is the value of a context that narrows the wait for the barrier.
type ordering struct {
	none  bool
	reads string
}

type orderingKey struct{}

// unordered returns the context of a call that no change of the namespace matters to.
func unordered(ctx context.Context) context.Context {
	return context.WithValue(ctx, orderingKey{}, ordering{none: true})
}

// onlyReading returns the context of a lookup or a listing.
func onlyReading(ctx context.Context, path string) context.Context {
	return context.WithValue(ctx, orderingKey{}, ordering{reads: path})
}

// begin is called before each call to the masters, and returns its context.
func (f *FS) begin(ctx context.Context, op, path string) (context.Context, error) {
	ctx, err := f.pin(ctx, op, path)
	o, _ := ctx.Value(orderingKey{}).(ordering)
	if err != nil || f.barrier == nil || o.none {
		return ctx, err
	}
	behind, err := f.barrier.Await(ctx, o.reads)
	switch {
	case err == nil:
		return behind, nil
	case ctx.Err() != nil:
		return ctx, f.masters.callError(ctx, op, path, nil)
	}
	return ctx, &fs.PathError{Op: op, Path: path, Err: err}
}
