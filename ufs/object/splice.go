package object

import (
	"context"
	"errors"
	"io"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// A spliced range becomes parts that the store copies (copy_part.go), as far as the bounds of parts allow (layout.go). The rest becomes
// gaps in written parts, which are read right before those go up (gaps.go). Both happen in the background, several parts at once.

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

// pinNow finds a version that is not empty as Open does, by reading one byte. It has another pin if it was moved.
func (u *UFS) pinNow(ctx context.Context, name string, v ufs.Version) (pin, error) {
	r, err := u.openRange(ctx, name, v, 0, 1)
	if err != nil {
		return pin{}, err
	}
	defer r.Close()
	_, err = io.Copy(io.Discard, r)
	return r.pin, err
}

// sourceFailed words an error of a source that Write or Finish may return. From them, ENOENT is about the upload.
func (u *UFS) sourceFailed(from *source, err error) error {
	if ufs.Errno(err) == syscall.ENOENT {
		return u.failed("splice", from.name, syscall.ESTALE, "the object was removed")
	}
	return err
}
