package metastore

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"
)

// FORMERLY Package fserr makes and inspects the errors of the namespace.

// PathError is an error about a path, without more words than its errno has.
func PathError(op, path string, errno syscall.Errno) *fs.PathError {
	return &fs.PathError{Op: op, Path: path, Err: errno}
}

// ErrnoOf is the errno that err stands for, or 0.
func ErrnoOf(err error) syscall.Errno {
	var errno syscall.Errno
	errors.As(err, &errno)
	return errno
}

// IsGone reports whether an error says that there is no such path.
func IsGone(err error) bool {
	errno := ErrnoOf(err)
	return errno == syscall.ENOENT || errno == syscall.ENOTDIR
}

// NewError is an error about a path with a text for users.
func NewError(op, p string, errno syscall.Errno, format string, args ...any) error {
	return &Error{Text: fmt.Sprintf(format, args...), Err: PathError(op, p, errno)}
}
