package fuse

import (
	"os"
	"syscall"
)

// stamp tells whether a file on a worker's disk was changed. A worker never changes one that it has handed out, but may
// unlink it.
type stamp struct {
	size              int64
	modified, changed syscall.Timespec
	linked            bool
}

// stampOf is the present stamp of an open file. That of one that cannot be looked at differs from all others.
func stampOf(f *os.File) stamp {
	var s syscall.Stat_t
	if f == nil || syscall.Fstat(int(f.Fd()), &s) != nil {
		return stamp{size: -1}
	}
	return stamp{s.Size, s.Mtim, s.Ctim, s.Nlink > 0}
}

// sameFile says whether two descriptors are of one file.
func sameFile(a, b *os.File) bool {
	x, errX := a.Stat()
	y, errY := b.Stat()
	return errX == nil && errY == nil && os.SameFile(x, y)
}

// differs says that the file was changed since it looked like before. The time of change cannot be set back, but to be
// unlinked changes it too; then nobody but a holder can reach the file.
func (s stamp) differs(before stamp) bool {
	return s.size < 0 || s.size != before.size || s.modified != before.modified || s.linked && s.changed != before.changed
}
