package host

import (
	"errors"
	"io/fs"

	"golang.org/x/sys/unix"
)

// FORMERLY Package diskspace tells how much room a file system has.

// UnlimitedSpace is the room on a file system that names no limit.
const UnlimitedSpace = 1 << 60

// FreeSpace is how many bytes an ordinary user may still write to the file system that path lies on, and how many files.
func FreeSpace(path string) (bytes, files int64, err error) {
	var s unix.Statfs_t
	if err := unix.Statfs(path, &s); err != nil {
		return 0, 0, &fs.PathError{Op: "statfs", Path: path, Err: err}
	}
	bytes, files = free(&s)
	return bytes, files, nil
}

// free counts blocks in units of f_frsize: f_bsize is what is best read at once, and may be larger by far. A file system of
// no blocks at all is none that is full: ramfs, and tmpfs with size=0, have no limit but the memory.
func free(s *unix.Statfs_t) (bytes, files int64) {
	unit := s.Frsize
	if unit <= 0 {
		unit = max(1, s.Bsize)
	}
	bytes, files = UnlimitedSpace, UnlimitedSpace
	if s.Blocks > 0 {
		bytes = int64(min(s.Bavail, uint64(UnlimitedSpace/unit))) * unit
	}
	if s.Files > 0 {
		files = int64(min(s.Ffree, UnlimitedSpace))
	}
	return bytes, files
}

// IsDiskFull says whether an error is that of a full disk, or of a user's quota on it.
func IsDiskFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// InMemory says whether a path lies on a file system that a restart of the host empties. It is false if that cannot be told.
func InMemory(path string) bool {
	var s unix.Statfs_t
	return unix.Statfs(path, &s) == nil && (s.Type == unix.TMPFS_MAGIC || s.Type == unix.RAMFS_MAGIC)
}
