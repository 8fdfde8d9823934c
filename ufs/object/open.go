package object

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/object/store"
)

// Open reads n bytes from off of version v. An answer that breaks off or stalls is continued by a range that is pinned to the same version.
func (u *UFS) Open(ctx context.Context, name string, v ufs.Version, off, n int64) (io.ReadCloser, error) {
	name, err := u.enterRange(ctx, "open", name, v, off, n)
	if err != nil {
		return nil, err
	}
	if n == 0 {
		return io.NopCloser(bytes.NewReader(nil)), nil
	}
	r, err := u.openRange(ctx, name, v, off, n)
	if err != nil {
		return nil, err
	}
	return r, nil
}

// enterRange is enter for a range of a version.
func (u *UFS) enterRange(ctx context.Context, op, name string, v ufs.Version, off, n int64) (string, error) {
	name, err := u.enter(ctx, op, name)
	if err != nil {
		return "", err
	}
	want, ok := parsePin(v)
	if !ok || name == "" {
		return "", u.failed(op, name, syscall.EINVAL, "not a version of an object")
	}
	if err := ufs.CheckRange(want.size, off, n); err != nil {
		return "", &fs.PathError{Op: op, Path: u.path(name), Err: err}
	}
	return name, nil
}

// openRange opens what enterRange has accepted, n > 0. The reader's pin is the one that the bytes have now.
func (u *UFS) openRange(ctx context.Context, name string, v ufs.Version, off, n int64) (*reader, error) {
	const op = "open"
	want, _ := parsePin(v)
	r := &reader{u: u, ctx: ctx, name: name, pin: want, off: off, n: n}
	err := r.open()
	if want.id != "" && err != nil && !ufs.Retryable(err) {
		// The version may have expired, or the keys may not read by id. The current object serves if it has the same ETag and length.
		r.pin.id = ""
		if current := r.open(); current == nil || ufs.Retryable(current) {
			err = current
		}
	}
	if errno := ufs.Errno(err); errno == syscall.ESTALE || want.id != "" && err != nil && !ufs.Retryable(err) {
		// It may have been moved here, and have another version since.
		if o, missing := u.head(ctx, op, name); missing == nil && (was(o, v) || want.id != "" && was(o, r.pin.version())) {
			r.pin = u.pinOf(o)
			err = r.open()
		} else if errno == syscall.ESTALE && ufs.Errno(missing) == syscall.ENOENT { // SeaweedFS checks the condition first
			err = missing
		}
	}
	if err != nil {
		return nil, err
	}
	return r, nil
}

// reader is a range of a pinned version.
type reader struct {
	io.ReadCloser // nil until it is open
	u             *UFS
	ctx           context.Context
	name          string
	pin           pin
	off, n        int64
}

func (r *reader) open() (err error) {
	r.ReadCloser, err = r.u.Link().Resume(r.ctx, link.Range{Off: r.off, N: r.n, Open: func(ctx context.Context, off, n int64) (*ufs.Exact, error) {
		part, err := r.u.transfer(ctx, r.name, r.pin, off, n)
		return part, r.u.explain(ctx, "open", r.name, err)
	}})
	return err
}

// Proven says that bytes are proven to be of the version as they come.
func (r *reader) Proven() bool { return true }

// transfer makes one attempt to read [off, off+n) of a pinned version, n > 0.
func (u *UFS) transfer(ctx context.Context, name string, want pin, off, n int64) (*ufs.Exact, error) {
	var part store.Range
	if off != 0 || n != want.size {
		part = store.Range{Offset: off, Length: n}
	}
	body, err := u.store.Get(ctx, store.Ref{Key: u.key(name), VersionID: want.id, ETag: want.etag}, part)
	if err != nil {
		return nil, err
	}
	if reason := judge(body, want, off, n); reason != nil {
		body.Close()
		return nil, &fs.PathError{Op: "open", Path: u.path(name), Err: reason}
	}
	return &ufs.Exact{Op: "read", Path: u.path(name), Body: &reading{body.ReadCloser, u, ctx, name}, Length: n, Whole: true}, nil
}

// judge decides from the head of an answer whether its body is [off, off+n) of the pinned version; nil if it is.
func judge(body store.Body, want pin, off, n int64) *ufs.Reason {
	status, h := body.Status, body.Header
	if text, missing := want.differs(h, body.Object.VersionID); missing {
		return &ufs.Reason{Errno: syscall.EIO, Text: text}
	} else if text != "" {
		return &ufs.Reason{Errno: syscall.ESTALE, Text: text}
	}
	if length := h.Get("Content-Length"); length != "" && length != fmt.Sprint(n) && status == http.StatusPartialContent {
		return &ufs.Reason{Errno: syscall.EIO, Text: fmt.Sprintf("asked for %d bytes, the store sends %s", n, length), Temporary: true}
	}
	if off == 0 && n == want.size {
		switch length := h.Get("Content-Length"); {
		case status != http.StatusOK:
			return &ufs.Reason{Errno: syscall.EIO, Text: fmt.Sprintf("a part (%d) was sent where no range was asked for", status), Temporary: true}
		case length != "" && length != fmt.Sprint(n):
			return &ufs.Reason{Errno: syscall.ESTALE, Text: fmt.Sprintf("the object changed: it has %s bytes now, had %d", length, n)}
		}
		return nil
	}
	got, exact := h.Get("Content-Range"), fmt.Sprintf("bytes %d-%d/%d", off, off+n-1, want.size)
	switch {
	case status != http.StatusPartialContent:
		return &ufs.Reason{Errno: syscall.EIO, Text: fmt.Sprintf("the store ignores ranges: it answered %d to one", status)}
	case got != exact:
		return &ufs.Reason{Errno: syscall.EIO, Text: fmt.Sprintf("asked for %q, the store sends %q", exact, got), Temporary: true}
	}
	return nil
}

// reading turns errors of a body into the caller's. End of data is left to [ufs.Exact] to judge.
type reading struct {
	io.ReadCloser
	u    *UFS
	ctx  context.Context
	name string
}

// Read implements io.Reader.
func (r *reading) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	if err != nil && err != io.EOF && !errors.Is(err, io.ErrUnexpectedEOF) {
		err = r.u.explain(r.ctx, "read", r.name, err)
	}
	return n, err
}
