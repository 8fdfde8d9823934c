package object

import (
	"context"
	"net/http"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/internal/store"
)

// The answer to a copy does not say what was copied. A look at the source afterwards is not enough either: it may have been replaced and
// put back. So ranges are copied only by a store that has proved, once for each mount, that it heeds their condition and their bounds.

// copiesFrom says whether the store is to copy ranges of a source. The caller has bytes for another part.
func (w *upload) copiesFrom(from *source) bool {
	if from.pin.etag == "" || from.refuse.Load() {
		return false
	}
	if w.u.ranges.verdict() == untested {
		w.testCopies(from)
	}
	if w.u.ranges.verdict() != honored {
		from.refuse.Store(true)
		return false
	}
	return true
}

// testCopies asks for two copies that the store must refuse. If it makes one, the next part takes its place. An answer that proves nothing
// leaves the store untested.
func (w *upload) testCopies(from *source) {
	other := &source{name: from.name, pin: pin{etag: strings.Repeat("0", 32), id: from.pin.id}}
	status := w.statusOfCopy(span{other, 0, 1})
	if status == http.StatusPreconditionFailed {
		status = w.statusOfCopy(span{from, from.pin.size + 1, 1})
		if status == http.StatusBadRequest || status == http.StatusRequestedRangeNotSatisfiable {
			w.u.ranges.learn(honored)
			return
		}
	}
	if status == http.StatusOK || status == http.StatusNotImplemented {
		w.u.ranges.learn(refused)
	}
	if w.ctx.Err() == nil {
		w.u.warnOfReading("status", status)
	}
}

// statusOfCopy is how the store answers a copy into the next part; 0 if it does not.
func (w *upload) statusOfCopy(s span) (status int) {
	_ = w.u.do(w.ctx, "splice", s.from.name, func(ctx context.Context) error {
		_, err := w.u.copySpan(ctx, s, w.name, w.id, w.count+1)
		if status = store.Details(err).Status; err == nil || status == http.StatusOK {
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

// sendCopy has the store copy a range as the next part. No part must be begun.
func (w *upload) sendCopy(s span) error {
	w.size += s.n
	s.from.copied = true
	return w.start(s.n, func(number int, started func()) (store.Part, error) {
		started() // it needs its memory only if the copy fails
		part, err := w.copyPart(number, s)
		if err == nil || w.ctx.Err() != nil {
			return part, err
		}
		// Reading gets the bytes, or tells whether the source or the upload is at fault.
		if !ufs.Retryable(err) {
			s.from.refuse.Store(true)
		}
		part, failure := w.putPart(number, make([]byte, s.n), []gap{{span: s}}, started)
		if failure == nil {
			w.u.warnOfReading("err", err)
		}
		return part, failure
	})
}

// copyPart has the store copy a range as a part with which the upload can be completed.
func (w *upload) copyPart(number int, s span) (part store.Part, err error) {
	err = w.u.doLong(w.ctx, "splice", s.from.name, func(ctx context.Context) (err error) {
		part, err = w.u.copySpan(ctx, s, w.name, w.id, number)
		return err
	})
	if err == nil && w.crc && !isCRC32C(part.CRC32C) {
		err = w.u.failed("splice", s.from.name, syscall.EOPNOTSUPP, "the store gave the copy no checksum")
	}
	return part, err
}

// copySpan is the one request that copies a range into a part of an upload.
func (u *UFS) copySpan(ctx context.Context, s span, to, id string, number int) (store.Part, error) {
	from := store.Ref{Key: u.key(s.from.name), VersionID: s.from.pin.id, ETag: s.from.pin.etag}
	return u.store.CopyPart(ctx, u.uploadOf(to, id), number, from, store.Range{Offset: s.off, Length: s.n})
}
