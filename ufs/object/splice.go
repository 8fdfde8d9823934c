package object

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
	"goosefs/ufs/uploads"
)

// A spliced range becomes parts that the store copies ([source]), as far as the bounds of parts allow ([layout]). The rest becomes
// gaps in written parts, which are read right before those go up. Both happen in the background, several parts at once.

var _ ufs.Splicer = (*filler)(nil)

// span is a range of a source.
type span struct {
	from   *source
	off, n int64
}

// take splits off the first n bytes.
func (s *span) take(n int64) span {
	first := span{s.from, s.off, n}
	s.off, s.n = s.off+n, s.n-n
	return first
}

// Skip implements [ufs.Splicer]. An object has no holes, so the zeros are sent.
func (f *filler) Skip(n int64) error {
	if n < 0 {
		return f.w.u.failed("skip", f.w.name, syscall.EINVAL, "")
	}
	if err := f.place(0); err != nil {
		return err
	}
	for n > 0 {
		room, err := f.w.extend(n)
		if err != nil {
			return err
		}
		clear(room)
		n -= int64(len(room))
	}
	return nil
}

// Splice implements [ufs.Splicer].
func (f *filler) Splice(ctx context.Context, from ufs.Object, off, n int64) (err error) {
	const op = "splice"
	if from.Name, err = f.w.u.enterRange(ctx, op, from.Name, from.Version, off, n); err != nil || n == 0 {
		return err
	}
	if f.sources[from] == nil {
		s, err := f.w.u.openSource(ctx, handle{Name: f.w.name, Upload: f.w.id, CRC: f.w.crc}, from)
		if err != nil {
			return err
		}
		f.sources[from] = s
	}
	defer f.w.endWith(ctx, op)()
	if err := f.hold(span{f.sources[from], off, n}); ufs.Errno(err) != syscall.ENOENT {
		return err
	}
	return nil // the upload was canceled, and has ended: Write and Finish say so
}

// hold adds a range to the upload. Its end is held back, so that short ranges which continue each other are copied as one.
func (f *filler) hold(s span) error {
	if err := context.Cause(f.w.ctx); err != nil {
		return err
	}
	if f.held.from != s.from || f.held.off+f.held.n != s.off {
		if err := f.place(0); err != nil {
			return err
		}
		f.held = span{from: s.from, off: s.off}
	}
	f.held.n += s.n
	l := f.w.layout()
	return f.place(l.longest + 2*l.shortest)
}

// place puts the range that is held into parts, until at most keep bytes are left of it.
func (f *filler) place(keep int64) (err error) {
	for w := f.w; f.held.n > keep && err == nil; {
		switch topUp, copied := w.layout().cut(int64(len(w.part)), f.held.n); {
		case copied == 0 || !f.held.from.copies(w.ctx, w.count+1):
			err = w.leaveGap(&f.held, f.held.n)
		case topUp > 0:
			err = w.leaveGap(&f.held, topUp)
		case len(w.part) > 0:
			err = w.send()
		default:
			err = w.sendCopy(f.held.take(copied))
		}
	}
	return err
}

func (w *upload) layout() layout { return w.plan.layout(w.count, w.u.opt.MostCopy) }

// sendCopy has the store copy a range as the next part. No part must be begun.
func (w *upload) sendCopy(s span) error {
	w.size += s.n
	return w.start(s.n, func(number int, started func()) (store.Part, error) {
		started() // it needs its memory only if the copy fails
		if part, err := s.from.copyPart(w.ctx, number, s.off, s.n); err != errors.ErrUnsupported {
			return part, err
		}
		return w.putPart(number, make([]byte, s.n), []gap{{span: s}}, started)
	})
}

// confirm looks at each source again when all copies are done.
func (f *filler) confirm(ctx context.Context) error {
	for _, from := range f.sources {
		if err := from.Confirm(ctx); err != nil {
			return err
		}
	}
	return nil
}

// sourceFailed words an error of a source that Write or Finish may return. From them, ENOENT is about the upload.
func (u *uploader) sourceFailed(from *source, err error) error {
	if ufs.Errno(err) == syscall.ENOENT {
		return u.failed("splice", from.name, syscall.ESTALE, "the object was removed")
	}
	return err
}

// mostPassed is how many bytes between two gaps' ranges are read and dropped to save a request.
const mostPassed = 128 << 10

// gap is a place in a written part whose bytes are still to be read from a source.
type gap struct {
	at int64 // in the part
	span
}

// leaveGap takes up to n bytes off a range, as a gap in the part that is being filled.
func (w *upload) leaveGap(s *span, n int64) error {
	room, err := w.extend(n)
	if err != nil {
		return err
	}
	w.gaps = append(w.gaps, gap{int64(len(w.part) - len(room)), s.take(int64(len(room)))})
	return nil
}

// closelyAfter says whether a range begins at the end of another one, or a little later.
func (s span) closelyAfter(before span) bool {
	between := s.off - (before.off + before.n)
	return s.from == before.from && between >= 0 && between <= mostPassed
}

// readGaps fills the gaps of a part.
func (u *uploader) readGaps(ctx context.Context, part []byte, gaps []gap) error {
	for len(gaps) > 0 {
		n := 1
		for n < len(gaps) && gaps[n].closelyAfter(gaps[n-1].span) {
			n++
		}
		if err := u.readClose(ctx, part, gaps[:n]); err != nil {
			return u.sourceFailed(gaps[0].from, err)
		}
		gaps = gaps[n:]
	}
	return nil
}

// readClose fills gaps whose ranges follow each other closely, with one request.
func (u *uploader) readClose(ctx context.Context, part []byte, gaps []gap) error {
	from, off, last := gaps[0].from, gaps[0].off, gaps[len(gaps)-1]
	body, err := u.openRange(ctx, from.name, from.pin.version(), off, last.off+last.n-off)
	if err != nil {
		return err
	}
	defer body.Close()
	for _, g := range gaps {
		if _, err = io.CopyN(io.Discard, body, g.off-off); err == nil {
			_, err = io.ReadFull(body, part[g.at:g.at+g.n])
		}
		if err != nil {
			return err
		}
		off = g.off + g.n
	}
	return nil
}

// source is a version of an object that an upload takes ranges of, as an [uploads.Copier].
//
// The answer to a copy does not say what was copied. A look at the source afterwards is not enough either: it may have been replaced and
// put back. So ranges are copied only by a store that has proved, once for each mount, that it heeds their condition and their bounds.
type source struct {
	u    *uploader
	to   handle
	name string
	pin  pin // that its bytes have now

	testing chan struct{} // full during the test of the store
	copied  atomic.Bool   // the store was asked to copy from it
	refuse  atomic.Bool   // the store does not copy from it: its ranges are read
}

// CopierOf implements [uploads.Bucket].
func (u *uploader) CopierOf(ctx context.Context, upload string, from ufs.Object) (uploads.Copier, error) {
	h, err := u.openHandle(upload)
	if err == nil {
		from.Name, err = u.enterRange(ctx, "splice", from.Name, from.Version, 0, 1)
	}
	if err != nil {
		return nil, err
	}
	return u.openSource(ctx, h, from)
}

func (u *uploader) openSource(ctx context.Context, to handle, from ufs.Object) (*source, error) {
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

func (u *uploader) warnOfReading(key string, value any) {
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
