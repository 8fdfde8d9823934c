// Package uploads is what mounts, the leader, workers and buckets share about bringing the bytes of a file into a bucket.
//
// The leader decides what may become visible, and workers have the bytes. A [Bucket] lets each do its half of a request. A file takes one
// request, or an upload: a list of numbered parts, each of which is sent, or is copied by the store from an object that it has.
package uploads

import (
	"context"
	"errors"
	"syscall"
	"time"

	"goosefs/ufs"
)

// Bucket is an ability of a [ufs.Changer].
type Bucket interface {
	// CheckPut reports how a file can be stored by one request. It may wait for the test of another caller.
	CheckPut(ctx context.Context, d ufs.Draft) PutCheck

	// PutVia is PutFile for bytes that another process has. That process gets one request, and only if the store has proved to check
	// its condition. So it cannot replace a later version, however late it sends it.
	PutVia(ctx context.Context, d ufs.Draft, h Holder) (ufs.Info, error)

	// SendPut makes the request of [Holder.Send]. The receipt has the store's answer, also if that is a failure.
	SendPut(ctx context.Context, request []byte, read Read) (receipt string, err error)

	// LayoutOf returns the parts of an upload.
	LayoutOf(upload string) (Layout, error)

	// SendPart sends the part of an upload that has an index, from 0, in place of any before.
	SendPart(ctx context.Context, upload string, index int, size int64, read Read) (receipt string, err error)

	// CopierOf returns what makes parts of an upload from an object. ESTALE or ENOENT says that the name has not that version.
	CopierOf(ctx context.Context, upload string, from ufs.Object) (Copier, error)

	// Join makes the receipt for Complete of those of all parts of a file. It makes no request.
	Join(upload string, length int64, receipts []string) (receipt string, err error)
}

// Conditions is what is known of whether a store checks the version that a request replaces.
type Conditions uint8

// The states of that knowledge.
const (
	Unchecked Conditions = iota // it does not, or the file needs more than one request
	Untested                    // the caller has the turn to find out
	Checked
)

// PutCheck is the result of [Bucket.CheckPut].
type PutCheck struct {
	Conditions Conditions
	// Test is PutFile that also tests the condition. It is nil unless that is Untested.
	Test func(ctx context.Context, content []byte) (ufs.Info, error)
	// End gives up the turn to test. It must be called, and may be called again.
	End func()
}

// ErrNotSent is the error of a [Bucket.PutVia] that has changed nothing, because the object under the name is unusual or unexpected.
var ErrNotSent = errors.New("the file cannot be stored by one request of a worker")

// Missing is the errno by which a worker says that the store does not know an upload.
const Missing = syscall.EIDRM

// Holder is the process that has the bytes of a file.
type Holder interface {
	// Send has it call [Bucket.SendPut].
	Send(request []byte) (receipt string, err error)
}

// Copier has a store copy ranges of one version of an object. It is for any number of goroutines.
type Copier interface {
	// Copy is [Bucket.SendPart] for the bytes at an offset. [errors.ErrUnsupported] says that they have to be sent.
	Copy(ctx context.Context, index int, off, size int64) (receipt string, err error)
	// Confirm is called after the last copy. Unless it returns nil, the parts may have the bytes of another version.
	Confirm(ctx context.Context) error
}

// Read fills p with all bytes of a request. It is called when the link is about to have room for them.
type Read func(p []byte) error

// Interruptible is an ability of a [ufs.Filler] whose calls wait for requests in the background.
type Interruptible interface {
	// EndWith has the end of a context stop those requests, and fail the calls, until stop is called.
	EndWith(ctx context.Context) (stop func() bool)
}

type awaitedKey struct{}

// Awaited returns a context whose puts and parts do not queue behind the files that no program waits for.
func Awaited(ctx context.Context) context.Context { return context.WithValue(ctx, awaitedKey{}, true) }

// IsAwaited reports whether a context is of [Awaited].
func IsAwaited(ctx context.Context) bool { return ctx.Value(awaitedKey{}) != nil }

// Observer hears of an upload that a bucket begins by itself, to copy an object, before that has a part. upload is as for [ufs.Changer.Cancel].
type Observer func(name, upload string) (end func(completed bool))

type observerKey struct{}

// WithObserver returns a context whose calls report such uploads.
func WithObserver(ctx context.Context, o Observer) context.Context {
	return context.WithValue(ctx, observerKey{}, o)
}

// Observe reports such an upload to the observer of a context, if it has one.
func Observe(ctx context.Context, name, upload string) (end func(completed bool)) {
	if o, found := ctx.Value(observerKey{}).(Observer); found {
		return o(name, upload)
	}
	return func(bool) {}
}

// Early is an upload whose file is still being written, as its writer names it to the leader.
type Early struct {
	Number int64  // of the file
	ID     uint64 // that the leader has given it
	// Through says that the cache has no room for the file. Its writer waits for the parts, and its patch has no other bytes.
	Through bool
	Written time.Time // when the file was last written
	Parts   []Part

	// Pin asks the masters to keep the upload able to become the file, because its writer is about to release bytes.
	Pin bool `json:"-"`
	// Status is the leader's answer.
	Status Status `json:"-"`
}

// Status is what the leader says of an [Early] upload that goes on.
type Status struct {
	Pinned   bool
	Recalled bool // another change waits until the writer has published the file
}

// Part is a part of an [Early] upload.
type Part struct {
	Index        int
	Source       int64  `json:",omitempty"` // the reserved id under which workers have its bytes, or that of the file's version
	Offset, Size int64  `json:",omitempty"` // in that
	Receipt      string `json:",omitempty"` // empty: the bucket does not have it
	Failure      string `json:"-"`
}
