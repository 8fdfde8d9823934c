package fetch

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net/url"
	"syscall"

	"goosefs/ufs"
)

// A Part asks for n > 0 bytes from off of one version, with retries. Its exchanges use the context that it is given.
type Part func(ctx context.Context, off, n int64) (*ufs.Exact, error)

// Open reads n > 0 bytes from off. An answer that breaks off is taken up where it broke, a few times; one that falls silent
// is not, so that a sick server costs one idle timeout. weak says that nothing proves two answers to be of one version.
func Open(ctx context.Context, off, n int64, weak bool, ask Part) (io.ReadCloser, error) {
	r := &reader{ctx: ctx, ask: ask, weak: weak, off: off, left: n}
	if err := r.open(); err != nil {
		return nil, err
	}
	return r, nil
}

const (
	maxResumes = 5 // how often one reader takes a broken answer up again
	maxSlow    = 2 // from then on it reads a stuck one as it is
)

// reader is the bytes of one Open: one answer, or several that continue each other.
type reader struct {
	ctx     context.Context
	ask     Part
	weak    bool
	off     int64 // of the next byte
	left    int64 // bytes still to come
	given   bool  // some bytes were handed over
	resumes int
	part    *ufs.Exact // the answer being read: all that is left, checked
	closed  bool       // part is
	end     error
}

// open asks for what is left.
func (r *reader) open() error {
	ctx := context.WithValue(r.ctx, hurriedKey{}, r.resumes < maxSlow)
	part, err := r.ask(ctx, r.off, r.left)
	if err == nil {
		r.part, r.closed = part, false
	}
	return err
}

// Read implements io.Reader.
func (r *reader) Read(p []byte) (int, error) {
	for r.end == nil {
		n, err := r.part.Read(p)
		r.off += int64(n)
		r.left -= int64(n)
		r.given = r.given || n > 0
		if err == nil || err == io.EOF {
			r.end = err
			return n, err
		}
		if r.end = r.resume(err); n > 0 {
			return n, r.end
		}
	}
	return 0, r.end
}

// resume opens the rest after a failure; it returns the failure if that is not allowed.
// A version known by its length only is not continued: nothing says that the rest
// belongs to what has been read.
func (r *reader) resume(failure error) error {
	broke := ufs.Retryable(failure) && ufs.Errno(failure) != syscall.ETIMEDOUT
	if !broke || r.weak && r.given || r.resumes == maxResumes {
		return failure
	}
	r.resumes++
	r.part.Close()
	r.closed = true
	return r.open()
}

// Proven says that bytes are proven to be of the version as they come: by an ETag in the head of the answer, or as well
// as they ever will be. Where the version is a time of change, only a look after the last byte proves them.
func (r *reader) Proven() bool { return r.part.End == nil }

// Close implements io.Closer.
func (r *reader) Close() error {
	if r.end == nil {
		r.end = &fs.PathError{Op: "read", Path: r.part.Path, Err: fs.ErrClosed}
	}
	if r.closed {
		return nil
	}
	return r.part.Close()
}

// Body turns errors of an exchange's body into the caller's, about the URL At. End
// of data is left to [ufs.Exact] to judge.
type Body struct {
	*Exchange
	At *url.URL
}

// Read implements io.Reader.
func (b Body) Read(p []byte) (int, error) {
	n, err := b.Exchange.Read(p)
	if err != nil && err != io.EOF && !errors.Is(err, io.ErrUnexpectedEOF) {
		err = Unanswered("read", b.At, err)
	}
	return n, err
}
