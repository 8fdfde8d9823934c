// Package uploads is what mounts, the leader, workers and buckets share about bringing the bytes of a file into a bucket.
//
// The leader decides what may become visible, and workers have the bytes. A [Bucket] lets each do its half of a request.
package uploads

import (
	"context"
	"errors"

	"goosefs/ufs"
)

// Bucket is an ability of a [ufs.Changer].
type Bucket interface {
	// PutVia is PutFile for bytes that another process has. That process gets one request, and only if the store has proved to check
	// its condition. So it cannot replace a later version, however late it sends it.
	PutVia(ctx context.Context, d ufs.Draft, h Holder) (ufs.Info, error)

	// SendPut makes the request of [Holder.Send]. The receipt has the store's answer, also if that is a failure.
	SendPut(ctx context.Context, request []byte, read Read) (receipt string, err error)

	// LayoutOf returns the parts of an upload that was begun without a length.
	LayoutOf(upload string) (Layout, error)

	// SendPart sends the part of such an upload that has an index, from 0, in place of any before.
	SendPart(ctx context.Context, upload string, index int, size int64, read Read) (receipt string, err error)

	// Join makes the receipt for Complete of those of all parts of a file. It makes no request.
	Join(upload string, length int64, receipts []string) (receipt string, err error)
}

// ErrNotSent is the error of a [Bucket.PutVia] that has changed nothing. The caller uses PutFile or an upload instead.
var ErrNotSent = errors.New("the file cannot be stored by one request of a worker")

// Holder is the process that has the bytes of a file.
type Holder interface {
	// Send has it call [Bucket.SendPut].
	Send(request []byte) (receipt string, err error)
	// Content fetches the bytes.
	Content() ([]byte, error)
}

// Read fills p with all bytes of a request. It is called when the link is about to have room for them.
type Read func(p []byte) error

// Interruptible is an ability of a [ufs.Filler] whose calls wait for requests in the background.
type Interruptible interface {
	// EndWith has the end of a context stop those requests, and fail the calls, until stop is called.
	EndWith(ctx context.Context) (stop func() bool)
}

type awaitedKey struct{}

// Awaited returns a context whose [Bucket.SendPut] does not queue behind the files that no program waits for.
func Awaited(ctx context.Context) context.Context { return context.WithValue(ctx, awaitedKey{}, true) }

// IsAwaited reports whether a context is of [Awaited].
func IsAwaited(ctx context.Context) bool { return ctx.Value(awaitedKey{}) != nil }
