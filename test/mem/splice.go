package mem

import (
	"context"
	"io"
	"syscall"

	"goosefs/ufs"
)

var _ ufs.Splicer = (*filler)(nil)

// Splice implements [ufs.Splicer].
func (f *filler) Splice(ctx context.Context, from ufs.Object, off, n int64) error {
	body, err := f.u.Open(ctx, from.Name, from.Version, off, n)
	if err != nil {
		return err
	}
	defer body.Close()
	_, err = io.Copy(f, body)
	return err
}

// Skip implements [ufs.Splicer].
func (f *filler) Skip(n int64) error {
	if n < 0 {
		return failed("skip", f.name, syscall.EINVAL)
	}
	_, err := f.Write(make([]byte, n))
	return err
}
