package draft

import (
	"context"
	"errors"
	"io"
	"syscall"

	"goosefs/internal/client"
)

// ReadAt reads into p from off, like [io.ReaderAt]: with what was written, whether it is published or not.
func (f *File) ReadAt(ctx context.Context, p []byte, off int64) (n int, err error) {
	for try := 0; ; try++ {
		var version int64
		if n, version, err = f.read(ctx, p, off); err == errReleased && try == 0 && f.Share(ctx, "") == nil {
			continue
		}
		if !errors.Is(err, syscall.ESTALE) || !f.reload(ctx, version, try) {
			return n, err
		}
	}
}

// read is ReadAt that fails if the version is gone. It says which one that is.
func (f *File) read(ctx context.Context, p []byte, off int64) (n int, version int64, err error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	n = int(max(0, min(int64(len(p)), f.size()-off)))
	err = f.readOver(p[:n], off, func(p []byte, off int64) error { return f.readFrom(ctx, f.base, f.info.Length, p, off) })
	switch {
	case err != nil:
		n = 0
	case n < len(p):
		err = io.EOF
	}
	return n, f.info.ID, err
}

// readOver reads the written bytes of a range, and has below read the others.
func (f *File) readOver(p []byte, off int64, below func(p []byte, off int64) error) (err error) {
	end := off + int64(len(p))
	for at := off; at < end && err == nil; {
		to, here := f.Written.Next(at, end)
		if part := p[at-off : to-off]; here {
			_, err = f.checked().ReadAt(part, at)
		} else {
			err = below(part, at)
		}
		at = to
	}
	if err != nil || len(f.Unchanged.around(off, end)) == 0 {
		return err
	}
	version := make([]byte, len(p))
	if err = below(version, off); err == nil {
		f.Unchanged.restore(p, version, off)
	}
	return err
}

// readFrom reads what the changes leave of a version that is so long, and zeros behind that.
func (c *changes) readFrom(ctx context.Context, version func() *client.File, length int64, p []byte, off int64) (err error) {
	n := max(0, min(int64(len(p)), c.kept(length)-off))
	if clear(p[n:]); n > 0 {
		_, err = version().ReadAt(ctx, p[:n], off)
	}
	return err
}

// readKept is readFrom of the published version. If that is gone it reads the latest one, without waiting for a turn to use it.
func (f *File) readKept(ctx context.Context, p []byte, off int64) error {
	err := f.readFrom(ctx, f.base, f.info.Length, p, off)
	for try := 0; errors.Is(err, syscall.ESTALE) && try < reloads; try++ {
		info, unknown := f.files.fs.Find(ctx, f.info.FileNumber())
		if unknown != nil {
			return unknown
		}
		latest := f.files.fs.OpenChecked(info)
		err = f.readFrom(ctx, func() *client.File { return latest }, info.Length, p, off)
		latest.Close()
	}
	return err
}

// reader is the file as an [io.ReaderAt], for a caller that has its turn and not its lock.
type reader struct {
	ctx  context.Context
	file *File
}

// ReadAt implements [io.ReaderAt].
func (r reader) ReadAt(p []byte, off int64) (int, error) {
	n, _, err := r.file.read(r.ctx, p, off)
	return n, err
}

// Appended bytes get their place when they are published, behind those of other hosts. A program that follows the file, such as tail -f,
// must not read them earlier: it would get some lines twice, and miss others.

// ReadPlaced is [File.ReadAt] for a program that only reads. Appended bytes that it would get are published first.
func (f *File) ReadPlaced(ctx context.Context, p []byte, off int64) (int, error) {
	if length := f.Info().Length; !f.WorthPlacing(off + int64(len(p))) {
		n, err := f.ReadAt(ctx, p[:max(0, min(int64(len(p)), length-off))], off) // without what is appended meanwhile
		if err == nil && n < len(p) {
			err = io.EOF
		}
		return n, err
	}
	f.mu.Lock()
	f.followers++
	_ = f.publish(ctx, "", placing) // the writer hears of that when it syncs or closes
	f.mu.Unlock()
	defer func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.followers--
		f.changed.Broadcast()
	}()
	return f.ReadAt(ctx, p, off)
}

// WorthPlacing says whether a [File.ReadPlaced] that ends at an offset waits for a publication.
func (f *File) WorthPlacing(end int64) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	unplaced := f.Behind || f.Tail != nil && end > *f.Tail
	return unplaced && f.isLog()
}
