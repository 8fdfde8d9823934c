// Package uploads is what mounts, the leader, workers and buckets share about bringing the bytes of a file into a bucket.
//
// The leader decides what may become visible, and workers have the bytes. A [Bucket] lets each do its half of a request. A file takes one
// request, or an upload: a list of numbered parts, each of which is sent, or is copied by the store from an object that it has.
package uploads

import (
	"context"
	"errors"
	"io"
	"syscall"
	"time"

	"goosefs/internal/extent"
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
	SendPut(ctx context.Context, request []byte, body Body) (receipt string, err error)

	// LayoutOf returns the parts of an upload.
	LayoutOf(upload string) (Layout, error)

	// SendPart sends the part of an upload that has an index, from 0, in place of any before.
	SendPart(ctx context.Context, upload string, index int, body Body) (receipt string, err error)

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

// Body is the bytes of a request. They are read while it is made, again for each repetition, and once before for a checksum that is not known.
type Body struct {
	Data    io.ReaderAt
	Size    int64
	CRC32C  *uint32 // nil: not known
	Started func()  // is called when the request has its place in the link's window; may be nil
}

// Interruptible is an ability of a [ufs.Filler] whose calls wait for requests in the background.
type Interruptible interface {
	// EndWith has the end of a context stop those requests, and fail the calls, until stop is called.
	EndWith(ctx context.Context) (stop func() bool)
}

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

const (
	// MaxParts is the most parts that an upload has.
	MaxParts = 10_000
	// MinPart is the size that every store takes for a part that is not the last, and MaxPart for any.
	MinPart = 5 << 20
	MaxPart = 5<<30 - 5<<20

	partsPerSize = 1000
)

// Layout cuts a file into parts.
type Layout struct {
	First    int64 // bytes of the first part
	Grows    bool  // parts double with each thousand
	Parallel int   // the user's limit on the parts in flight; 0: none

	// Shortest and LongestCopy bound the parts of [Layout.Cut]. They are 0 if the parts have to be the regular ones.
	Shortest, LongestCopy int64 `json:"-"`

	// Follows says that the upload is not bound to the file's name, that it can be pinned, and that the file's version can be a source.
	Follows bool `json:",omitempty"`
}

// Size returns the bytes of a whole part.
func (l Layout) Size(index int) int64 {
	if !l.Grows || index < partsPerSize {
		return l.First
	}
	return min(max(l.First, MinPart)<<(index/partsPerSize), MaxPart)
}

// Start returns the offset of a part, whose index is at most [MaxParts].
func (l Layout) Start(index int) (off int64) {
	for first := 0; first < index; first += partsPerSize {
		off += int64(min(index-first, partsPerSize)) * l.Size(first)
	}
	return off
}

// IndexOf returns the part that has an offset, or [MaxParts] if none can.
func (l Layout) IndexOf(off int64) int {
	for first := 0; first < MaxParts; first += partsPerSize {
		size := l.Size(first)
		if off < size*partsPerSize {
			return first + int(off/size)
		}
		off -= size * partsPerSize
	}
	return MaxParts
}

// Count returns the number of parts of a file that is not empty. It exceeds [MaxParts] if the file is too long.
func (l Layout) Count(length int64) int { return l.IndexOf(length-1) + 1 }

// SizeIn returns the bytes of a part in a file of a length.
func (l Layout) SizeIn(length int64, index int) int64 {
	return min(l.Size(index), length-l.Start(index))
}

// Cut returns the ranges of the parts of a file, by their indexes.
//
// stored are the ranges that the store has, in order, each within one object. It can copy a part that lies within one of them. So if the
// layout allows that, the parts end where those ranges do, and no more is sent around a change than a part has to have.
func (l Layout) Cut(length int64, stored []extent.Span) (parts []extent.Span) {
	if l.Grows || l.Shortest == 0 || l.LongestCopy < 2*l.Shortest {
		for i := range l.Count(length) {
			parts = append(parts, extent.Span{From: l.Start(i), To: l.Start(i) + l.SizeIn(length, i)})
		}
		return parts
	}
	var at int64
	for _, s := range stored {
		if s.From > at {
			s.From = max(s.From, at+l.Shortest)
		}
		if s.To-s.From >= l.Shortest {
			parts = l.appendSent(parts, at, s.From)
			parts, at = appendEqual(parts, s, (s.To-s.From-1)/l.LongestCopy+1), s.To
		}
	}
	for ; at < length; at += l.First {
		parts = append(parts, extent.Span{From: at, To: min(at+l.First, length)})
	}
	return parts
}

// appendSent appends the parts of a range that other parts follow. Its last one takes a rest that would be too short.
func (l Layout) appendSent(parts []extent.Span, from, to int64) []extent.Span {
	for from < to {
		end := from + l.First
		if to-end < l.Shortest {
			end = to
		}
		parts, from = append(parts, extent.Span{From: from, To: end}), end
	}
	return parts
}

// appendEqual appends a range as n parts of about one size.
func appendEqual(parts []extent.Span, s extent.Span, n int64) []extent.Span {
	for ; n > 0; n-- {
		end := s.From + (s.To-s.From)/n
		parts, s.From = append(parts, extent.Span{From: s.From, To: end}), end
	}
	return parts
}
