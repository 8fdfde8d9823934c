package worker

import (
	"context"
	"io"
	"syscall"

	"goosefs/roles/worker/fill"
	"goosefs/ufs"
	"goosefs/ufs/link"
)

// fetch fetches the bytes of a flight. If the source lacks or denies them, the masters are asked once for another name or other credentials.
func (f *fetcher) fetch(ctx context.Context, src *source, fl *fill.Flight) error {
	ctx = link.WithPatience(ctx, f.sources.patience)
	err := f.fetchFrom(ctx, src, fl)
	if errno := errnoOf(err); ctx.Err() == nil && (errno == syscall.ENOENT || errno == syscall.ESTALE || errno == syscall.EACCES || err == errRetired) {
		fresh, different, askErr := f.sources.refresh(ctx, src)
		if askErr != nil {
			return askErr
		}
		if different {
			src, err = fresh, f.fetchFrom(ctx, fresh, fl)
		} else if err == errRetired {
			return sourceGone(src.GetPath(), err)
		}
	}
	switch errno := errnoOf(err); {
	case err == nil, err == fill.ErrAbandoned:
		return err
	case ctx.Err() != nil:
		return errStopping
	case errno == syscall.ENOENT || errno == syscall.ESTALE:
		return sourceGone(src.GetPath(), err)
	}
	return sourceFailed(err)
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

// fetchFrom fetches the missing bytes from where src says they are.
func (f *fetcher) fetchFrom(ctx context.Context, src *source, fl *fill.Flight) error {
	off, n := fl.Rest()
	if content := src.GetContent(); int64(len(content)) >= off+n {
		return fl.Append(ctx, content[off:off+n])
	}
	if src.patched() {
		return f.assemble(ctx, src, fl)
	}
	if !src.GetPersisted() {
		return readErrorf(src.GetPath(), syscall.EIO, "%s is not in the under file system, and no worker has these bytes", src.GetPath())
	}
	if !src.Acquire() {
		return errRetired
	}
	defer src.Release()
	src.lastFetched.Store(src)
	f.counts.fetches.Add(1)
	defer f.counts.fetches.Add(-1)
	return src.link.Do(ctx, func(ctx context.Context) error { return f.readRest(ctx, src, fl) })
}

// readRest reads the missing bytes with one Open. Those that were verified before an error are kept.
func (f *fetcher) readRest(ctx context.Context, src *source, fl *fill.Flight) error {
	off, n := fl.Rest()
	r, early, err := src.openRange(ctx, off, n)
	if err != nil {
		return err
	}
	defer r.Close()
	for left := n; left > 0; {
		buf, err := fl.Buffer(ctx)
		if err != nil {
			return err
		}
		got, err := r.Read(buf)
		if early && got > 0 && left == n {
			link.Progressed(ctx)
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
