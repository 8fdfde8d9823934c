package worker

import (
	"context"
	"errors"
	"io"
	"syscall"
	"time"

	"goosefs/roles/worker/internal/fill"
	"goosefs/ufs"
	"goosefs/ufs/limit"
)

const (
	flightTries = 3 // in a row that bring nothing
	retryPause  = 50 * time.Millisecond

	// How often, and how long in all, a flight waits for a source that limits requests. The hub counts in windows of 5 minutes.
	throttleWaits = 4
	throttleLimit = 11 * time.Minute
)

// fetch fetches the bytes and retries after temporary errors. Bytes that were verified before an error are kept.
func (f *fetcher) fetch(worker context.Context, src *source, fl *fill.Flight) error {
	ctx, cancel := context.WithCancelCause(worker)
	defer cancel(nil)
	silence := time.AfterFunc(f.patience, func() { cancel(errSilent) })
	defer silence.Stop()
	asked, waits, began := false, 0, time.Now()
	for tries := 1; ; tries++ {
		before, _ := fl.Rest()
		err := f.fetchOnce(ctx, src, fl, silence)
		switch {
		case err == nil, err == fill.ErrAbandoned:
			return err
		case worker.Err() != nil:
			return errStopping
		case ctx.Err() != nil:
			return sourceSilent(src, err, f.patience)
		}
		if now, _ := fl.Rest(); now > before {
			tries = 0
		}
		switch errno := errnoOf(err); {
		case ufs.Throttled(err) > 0 && waits < throttleWaits && time.Since(began)+ufs.Throttled(err) <= throttleLimit:
			if !fl.Wanted() {
				return fill.ErrAbandoned
			}
			silence.Stop()
			src.toSource.Paused.Add(1)
			ufs.Sleep(ctx, ufs.Throttled(err))
			src.toSource.Paused.Add(-1)
			silence.Reset(f.patience)
			tries, waits = 0, waits+1
		case !asked && (errno == syscall.ENOENT || errno == syscall.ESTALE || errno == syscall.EACCES || err == errRetired):
			asked = true
			fresh, different, askErr := f.sources.refresh(ctx, src)
			if askErr != nil {
				return askErr
			}
			switch {
			case different: // another name, or other credentials
				src = fresh
			case errno != syscall.EACCES:
				return sourceGone(src.GetPath(), err)
			case !ufs.Retryable(err):
				return sourceFailed(err)
			}
		case errno == syscall.ENOENT || errno == syscall.ESTALE:
			return sourceGone(src.GetPath(), err)
		case !ufs.Retryable(err) || tries >= flightTries || src.breaker.Resting():
			return sourceFailed(err)
		default:
			ufs.Sleep(ctx, retryPause<<max(0, tries-1))
		}
	}
}

// prover is implemented by readers of [ufs.UFS.Open] that can tell whether each byte is verified when it arrives, and not
// only at the end of the range.
type prover interface{ Proven() bool }

// proves reports whether bytes of r may be used before its end.
func proves(r io.Reader) bool {
	switch r := r.(type) {
	case prover:
		return r.Proven()
	case *ufs.Exact:
		return r.End == nil
	}
	return false
}

// fetchOnce fetches the missing bytes with one Open, unless the source is left alone. silence runs while it waits for data.
func (f *fetcher) fetchOnce(ctx context.Context, src *source, fl *fill.Flight, silence *time.Timer) (err error) {
	off, n := fl.Rest()
	if content := src.GetContent(); int64(len(content)) >= off+n {
		return fl.Append(ctx, content[off:off+n])
	}
	if src.patched() {
		return f.assemble(ctx, src, fl, silence)
	}
	if !src.GetPersisted() {
		return readErrorf(src.GetPath(), syscall.EIO, "%s is not in the under file system, and no worker has these bytes", src.GetPath())
	}
	if !src.Acquire() {
		return errRetired
	}
	defer src.Release()
	if cause := src.breaker.Await(ctx); ctx.Err() != nil {
		return ctx.Err()
	} else if cause != nil {
		return sourceLeftAlone(src, cause)
	}
	defer func() { src.breaker.Note(saysOfSource(ctx, err)) }()
	f.counts.fetches.Add(1)
	defer f.counts.fetches.Add(-1)
	r, err := src.UFS().Open(ctx, src.GetName(), ufs.Version(src.GetVersion()), off, n)
	if err != nil {
		return err
	}
	defer r.Close()
	for early, left := proves(r), n; left > 0; {
		buf, err := f.buffer(ctx, fl, silence)
		if err != nil {
			return err
		}
		got, err := r.Read(buf)
		if got > 0 && left == n {
			src.breaker.Note(nil) // a long read keeps no other one waiting
		}
		if f.counts.fromUFS.Add(int64(got)); fl.Priority() == fill.Load {
			f.counts.loaded.Add(int64(got))
		}
		switch left -= int64(got); {
		case err == io.EOF && left > 0:
			err = io.ErrUnexpectedEOF
		case err == io.EOF:
			err = nil
		case err == nil && left == 0:
			err = end(r)
		}
		if fl.Advance(got, left > 0 && early || left == 0 && err == nil); err != nil {
			return err
		}
	}
	return nil
}

// buffer returns the memory for the next bytes of a flight. A wait for the disk is no silence of the source.
func (f *fetcher) buffer(ctx context.Context, fl *fill.Flight, silence *time.Timer) ([]byte, error) {
	silence.Stop()
	defer silence.Reset(f.patience)
	return fl.Buffer(ctx)
}

// saysOfSource is what the end of a read says of the source: a context that ended while the worker works on is silence.
func saysOfSource(ctx context.Context, err error) error {
	if context.Cause(ctx) == errSilent && !errors.Is(err, limit.ErrTurn) {
		return &ufs.Reason{Errno: syscall.ETIMEDOUT, Text: errSilent.Error(), Temporary: true}
	}
	return err
}

// end checks that r ends after its last byte: only then are the bytes verified.
func end(r io.Reader) error {
	var none [1]byte
	n, err := r.Read(none[:])
	if n > 0 || err == nil {
		return io.ErrUnexpectedEOF
	}
	if err == io.EOF {
		return nil
	}
	return err
}
