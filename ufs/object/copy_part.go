package object

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
	"goosefs/ufs/uploads"
)

// source is a version of an object that an upload takes ranges of, as an [uploads.Copier].
//
// The answer to a copy does not say what was copied. A look at the source afterwards is not enough either: it may have been replaced and
// put back. So ranges are copied only by a store that has proved, once for each mount, that it heeds their condition and their bounds.
type source struct {
	u    *UFS
	to   handle
	name string
	pin  pin // that its bytes have now

	testing chan struct{} // full during the test of the store
	copied  atomic.Bool   // the store was asked to copy from it
	refuse  atomic.Bool   // the store does not copy from it: its ranges are read
}

// CopierOf implements [uploads.Bucket].
func (u *UFS) CopierOf(ctx context.Context, upload string, from ufs.Object) (uploads.Copier, error) {
	h, err := u.openHandle(upload)
	if err == nil {
		from.Name, err = u.enterRange(ctx, "splice", from.Name, from.Version, 0, 1)
	}
	if err != nil {
		return nil, err
	}
	return u.openSource(ctx, h, from)
}

func (u *UFS) openSource(ctx context.Context, to handle, from ufs.Object) (*source, error) {
	now, err := u.pinNow(ctx, from.Name, from.Version)
	return &source{u: u, to: to, name: from.Name, pin: now, testing: make(chan struct{}, 1)}, err
}

// Copy implements [uploads.Copier].
func (s *source) Copy(ctx context.Context, index int, off, size int64) (string, error) {
	if size > s.u.opt.MostCopy || !s.copies(ctx, index+1) {
		return "", errors.ErrUnsupported
	}
	part, err := s.copyPart(ctx, index+1, off, size)
	return encode(sentPart{size, part.ETag, part.CRC32C}), err
}

// Confirm implements [uploads.Copier]. A store may check the condition of a copy only as that begins.
func (s *source) Confirm(ctx context.Context) error {
	if !s.copied.Load() {
		return nil
	}
	_, err := s.u.pinNow(ctx, s.name, s.pin.version())
	return s.u.sourceFailed(s, err)
}

// copies reports whether the store is to copy ranges. The caller is about to make the part with a number.
func (s *source) copies(ctx context.Context, number int) bool {
	select {
	case s.testing <- struct{}{}:
		defer func() { <-s.testing }()
	case <-ctx.Done():
		return false
	}
	if s.pin.etag == "" || s.refuse.Load() {
		return false
	}
	if s.u.ranges.verdict() == untested {
		s.test(ctx, number)
	}
	s.refuse.Store(s.u.ranges.verdict() != honored)
	return !s.refuse.Load()
}

// test asks for two copies that the store must refuse. If it makes one, the real part takes its place. An answer that proves nothing
// leaves the store untested.
func (s *source) test(ctx context.Context, number int) {
	status := s.statusOfCopy(ctx, number, strings.Repeat("0", 32), 0)
	if status == http.StatusPreconditionFailed {
		status = s.statusOfCopy(ctx, number, s.pin.etag, s.pin.size+1)
		if status == http.StatusBadRequest || status == http.StatusRequestedRangeNotSatisfiable {
			s.u.ranges.learn(honored)
			return
		}
	}
	if status == http.StatusOK || status == http.StatusNotImplemented {
		s.u.ranges.learn(refused)
	}
	if ctx.Err() == nil {
		s.u.warnOfReading("status", status)
	}
}

// statusOfCopy is how the store answers the copy of one byte on the condition of an ETag; 0 if it does not.
func (s *source) statusOfCopy(ctx context.Context, number int, etag string, off int64) (status int) {
	_ = s.u.do(ctx, "splice", s.name, func(ctx context.Context) error {
		_, err := s.request(ctx, number, etag, store.Range{Offset: off, Length: 1})
		status = store.Details(err).Status
		if err == nil || status == http.StatusOK {
			status = http.StatusOK
			return nil
		}
		return err
	})
	return status
}

func (u *UFS) warnOfReading(key string, value any) {
	u.warn("the store does not copy ranges of one version: they are read and sent again", "bucket", u.opt.Bucket, key, value)
}

// copyPart has the store copy a range as a part with which the upload can be completed. After any failure the range is to be read, which
// gets the bytes or tells whether the source or the upload is at fault. So that is [errors.ErrUnsupported].
func (s *source) copyPart(ctx context.Context, number int, off, size int64) (part store.Part, err error) {
	s.copied.Store(true)
	err = s.u.doLong(ctx, "splice", s.name, func(ctx context.Context) (err error) {
		part, err = s.request(ctx, number, s.pin.etag, store.Range{Offset: off, Length: size})
		return err
	})
	if err == nil && s.to.CRC && !isCRC32C(part.CRC32C) {
		err = s.u.failed("splice", s.name, syscall.EOPNOTSUPP, "the store gave the copy no checksum")
	}
	if err == nil || ctx.Err() != nil {
		return part, err
	}
	if !ufs.Retryable(err) {
		s.refuse.Store(true)
	}
	s.u.warnOfReading("err", err)
	return part, errors.ErrUnsupported
}

func (s *source) request(ctx context.Context, number int, etag string, r store.Range) (store.Part, error) {
	from := store.Ref{Key: s.u.key(s.name), VersionID: s.pin.id, ETag: etag}
	return s.u.store.CopyPart(ctx, s.u.uploadOf(s.to.Name, s.to.Upload), number, from, r)
}
