package worker

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"goosefs/roles/worker/fill"
)

// Reasons why a flight ends, other than an error of the source.
var (
	errStopping = fill.ErrStopping
	errRetired  = errors.New("its mount point was changed")
)

// readError has a message for users, and operation, path and errno for programs.
type readError struct {
	text  string
	at    *fs.PathError
	cause error // as the source gave it, if it did; see [sourceHealth]
}

func (e *readError) Error() string { return e.text }
func (e *readError) Unwrap() error { return e.at }

func readErrorf(path string, errno syscall.Errno, format string, args ...any) error {
	return &readError{text: fmt.Sprintf(format, args...), at: &fs.PathError{Op: "read", Path: path, Err: errno}}
}

// sourceErrorf is readErrorf for an error of the source.
func sourceErrorf(cause error, path string, errno syscall.Errno, format string, args ...any) error {
	return &readError{fmt.Sprintf(format, args...), &fs.PathError{Op: "read", Path: path, Err: errno}, cause}
}

// sourceGone: the under file system no longer has the version that the reader opened.
func sourceGone(path string, err error) error {
	return sourceErrorf(err, path, syscall.ESTALE, "file changed in UFS since open: %s: %v", path, err)
}

// sourceFailed: the under file system returned an error. It is an I/O error whatever its kind, so that readers do not
// mistake it for an error of this worker.
func sourceFailed(err error) error {
	errno := errnoOf(err)
	if errno != syscall.EACCES {
		errno = syscall.EIO
	}
	return sourceErrorf(err, placeOf(err, "the under file system"), errno, "cannot read from the under file system: %v", err)
}

// placeOf returns the URL or path that an error names.
func placeOf(err error, otherwise string) string {
	if at, ok := errors.AsType[*fs.PathError](err); ok && at.Path != "" {
		return at.Path
	}
	return otherwise
}

func errnoOf(err error) syscall.Errno {
	errno, _ := errors.AsType[syscall.Errno](err)
	return errno
}
