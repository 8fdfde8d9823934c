package client

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"slices"
	"syscall"
)

// readPiece is how much of a read is planned at once: the first of it is here while the rest is fetched.
const readPiece = 4 << 20

// ReadAt reads into p from off, like [io.ReaderAt]: a short count comes with an error, io.EOF at the end of the file.
// All bytes are of the version that was opened; once they are not to be had any more it fails with ESTALE.
func (x *File) ReadAt(ctx context.Context, p []byte, off int64) (n int, err error) {
	if off < 0 {
		return 0, &fs.PathError{Op: "read", Path: x.info.Path, Err: syscall.EINVAL}
	}
	if off >= x.info.Length {
		return 0, io.EOF
	}
	for piece := range slices.Chunk(p[:min(int64(len(p)), x.info.Length-off)], readPiece) {
		got, err := x.readPiece(ctx, piece, off+int64(n))
		if n += got; err != nil {
			return n, x.readError(ctx, err)
		}
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (x *File) readPiece(ctx context.Context, p []byte, off int64) (int, error) {
	if x.info.Patched {
		if err := x.ReadParts(ctx, p, off); err == nil {
			return len(p), nil
		} else if !errors.Is(err, errPlain) {
			return 0, err
		}
	}
	return x.reader.ReadAt(ctx, p, off)
}

// View is [File.ReadAt] without a copy, for n bytes that the file has buffered in one piece; otherwise data is nil. The caller calls
// release when it has used them.
func (x *File) View(ctx context.Context, off int64, n int) (data []byte, release func()) {
	return x.reader.View(ctx, off, int64(n))
}

// WillRead says that the caller is going to read exactly n bytes from off on, in sequence. Readahead then covers that range from the first
// read on, and nothing behind it.
func (x *File) WillRead(off, n int64) { x.reader.Expect(off, n) }

// Prepare checks that the version of a file that is about to be read is readable. A small file comes whole, and waits for that read.
func (x *File) Prepare(ctx context.Context) error {
	if x.info.Length == 0 || x.Packed() {
		return nil
	}
	return x.readError(ctx, x.reader.Prepare(ctx))
}

// readError names the cause of a read that was interrupted. When the source no longer has this version, it has the masters look there once, so
// that the next open finds the new one.
func (x *File) readError(ctx context.Context, err error) error {
	switch {
	case err == nil:
	case x.ctx.Err() != nil:
		return &fs.PathError{Op: "read", Path: x.info.Path, Err: syscall.EBADF}
	case ctx.Err() != nil:
		return &fs.PathError{Op: "read", Path: x.info.Path, Err: ctx.Err()}
	case errors.Is(err, syscall.ESTALE):
		x.stale.Do(func() {
			x.fs.background(func(ctx context.Context) {
				if _, err := x.fs.Stat(ctx, x.info.Path, StatOptions{Sync: true}); err != nil {
					x.fs.cfg.Log.Debug("cannot refresh the metadata", "path", x.info.Path, "err", err)
				}
			})
		})
	}
	return err
}

// workerSource is the [reader.Source] of a file.
type workerSource struct{ *File }
