package file

import (
	"context"
	"io"
	"syscall"

	"goosefs/ufs"

	"golang.org/x/sys/unix"
)

const (
	mostCopied   = 32 << 20 // bytes that the kernel copies between two looks at the context
	mostBuffered = 1 << 20  // bytes that are read at once where it does not
)

var _ ufs.Splicer = (*filler)(nil)

// Skip implements [ufs.Splicer]. It makes a hole.
func (f *filler) Skip(n int64) error {
	if n < 0 {
		return f.explain("skip", syscall.EINVAL)
	}
	end, err := f.file.Seek(n, io.SeekCurrent)
	if err == nil {
		err = f.file.Truncate(end)
	}
	return f.explain("skip", err)
}

// Splice implements [ufs.Splicer]. Holes of the source stay holes.
func (f *filler) Splice(ctx context.Context, from ufs.Object, off, n int64) error {
	name, err := f.u.clean("splice", from.Name)
	if err != nil {
		return err
	}
	file, err := f.u.openRange(ctx, name, from.Version, off, n)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := f.take(&section{ctx: ctx, u: f.u, name: name, file: file, off: off, left: n}); err != nil {
		return f.holdBack(err)
	}
	return f.u.still(name, from.Version, file)
}

// holdBack leaves it to Finish to say that the upload is gone. From Splice, ENOENT would be about the source.
func (f *filler) holdBack(err error) error {
	if ufs.Errno(err) == syscall.ENOENT {
		f.gone = err
		return nil
	}
	return err
}

// take appends a section, hole by hole and run of data by run.
func (f *filler) take(s *section) error {
	for s.left > 0 {
		if err := s.ctx.Err(); err != nil {
			return ufs.Ended("splice", f.u.path(f.name), err)
		}
		n, hole := f.nextRun(s)
		var err error
		if hole {
			err = f.Skip(n)
		} else {
			n, err = f.copyRun(*s, min(n, mostCopied))
		}
		if err != nil {
			return err
		}
		s.off, s.left = s.off+n, s.left-n
	}
	return nil
}

// nextRun measures the hole or the data that a section begins with. Where the file system cannot tell, all is data.
func (f *filler) nextRun(s *section) (n int64, hole bool) {
	fd := int(s.file.Fd())
	data, err := f.seek(fd, s.off, unix.SEEK_DATA)
	switch {
	case err == unix.ENXIO: // no more data
		return s.left, true
	case err == nil && data > s.off:
		return min(data-s.off, s.left), true
	}
	if end, err := f.seek(fd, s.off, unix.SEEK_HOLE); err == nil && end > s.off {
		return min(end-s.off, s.left), false
	}
	return s.left, false
}

// copyRun appends up to n bytes from the start of a section, at least one.
func (f *filler) copyRun(s section, n int64) (int64, error) {
	off := s.off
	if done, err := f.copyRange(int(s.file.Fd()), &off, int(f.file.Fd()), nil, int(n), 0); err == nil && done > 0 {
		return int64(done), nil
	}
	// Either the kernel cannot copy here, or one of the files has a fault. Reading and writing tell which.
	s.left = n
	return io.CopyBuffer(f, &s, make([]byte, min(n, mostBuffered)))
}
