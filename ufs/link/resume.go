package link

import (
	"context"
	"io"
	"io/fs"

	"goosefs/ufs"
)

// Range is n > 0 bytes of one version of an object.
type Range struct {
	Off, N int64
	// Open makes one attempt to get a part of the range.
	Open func(ctx context.Context, off, n int64) (*ufs.Exact, error)
	// Weak says that nothing proves two answers to be of one version, so that one cannot continue the other.
	Weak bool
	// Costly says that the source sends the object from its start for each request.
	Costly bool
}

// reader reads a [Range]: one answer, or several of which each begins at the byte where the one before it failed.
type reader struct {
	rest  Range
	ctx   context.Context
	call  *call
	part  *ufs.Exact // all that is left, checked
	open  bool       // part is not closed
	fresh bool       // part has brought nothing yet
	given bool       // any part has
	end   error
}

// expected is what a [Transport] is told of the request that it is given.
type expected struct {
	kind Kind
	size int64
}

type expectedKey struct{}

// Resume opens a range. Its failures, now and later, are repeated as those of [Link.Do].
func (l *Link) Resume(ctx context.Context, of Range) (io.ReadCloser, error) {
	r := &reader{rest: of}
	r.ctx, r.call = l.newCall(ctx)
	if err := r.reopen(); err != nil {
		return nil, err
	}
	return r, nil
}

// reopen asks for what is left. The head of an answer is no progress, and does not end an outage: only bytes do.
func (r *reader) reopen() error {
	e := expected{Read, r.rest.N}
	if r.rest.Weak || r.rest.Costly {
		e.kind = Stream
	}
	for ctx := context.WithValue(r.ctx, expectedKey{}, e); ; {
		part, err := r.rest.Open(ctx, r.rest.Off, r.rest.N)
		if err == nil {
			r.part, r.open, r.fresh = part, true, true
			return nil
		}
		if !r.call.repeats(r.ctx, err) {
			return err
		}
	}
}

// Read implements io.Reader.
func (r *reader) Read(p []byte) (n int, err error) {
	for n == 0 && r.end == nil && len(p) > 0 {
		n, r.end = r.part.Read(p)
		r.rest.Off, r.rest.N = r.rest.Off+int64(n), r.rest.N-int64(n)
		if n > 0 && r.fresh {
			r.fresh, r.given = false, true
			r.call.progressed()
		}
		if r.end == nil || r.end == io.EOF || r.rest.Weak && r.given || r.rest.N == 0 {
			break
		}
		if r.closePart(); r.call.repeats(r.ctx, r.end) {
			r.end = r.reopen()
		}
	}
	return n, r.end
}

// Proven reports whether bytes are known to be of the version as they come, and not only after the last one.
func (r *reader) Proven() bool { return r.part.End == nil }

// Close implements io.Closer.
func (r *reader) Close() error {
	if r.end == nil {
		r.end = &fs.PathError{Op: "read", Path: r.part.Path, Err: fs.ErrClosed}
	}
	return r.closePart()
}

func (r *reader) closePart() error {
	if !r.open {
		return nil
	}
	r.open = false
	return r.part.Close()
}
