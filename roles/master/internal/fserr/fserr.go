// Package fserr makes and inspects the errors of the namespace.
package fserr

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"goosefs/metastore"
)

// Path is an error about a path, without more words than its errno has.
func Path(op, path string, errno syscall.Errno) *fs.PathError {
	return &fs.PathError{Op: op, Path: path, Err: errno}
}

// Errno is the errno that err stands for, or 0.
func Errno(err error) syscall.Errno {
	var errno syscall.Errno
	errors.As(err, &errno)
	return errno
}

// IsGone reports whether an error says that there is no such path.
func IsGone(err error) bool {
	errno := Errno(err)
	return errno == syscall.ENOENT || errno == syscall.ENOTDIR
}

// New is an error about a path with a text for users.
func New(op, p string, errno syscall.Errno, format string, args ...any) error {
	return &metastore.Error{Text: fmt.Sprintf(format, args...), Err: Path(op, p, errno)}
}
