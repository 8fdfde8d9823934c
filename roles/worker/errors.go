package worker

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"time"

	"goosefs/secrets"
	"goosefs/ufs"
	"goosefs/ufs/limit"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Reasons why a flight ends or data is not cached, other than an error of the source.
var (
	errStopping  = status.Error(codes.Unavailable, "the worker is stopping") // for its clients the same as nobody there
	errAbandoned = errors.New("no reader waits for the data")                // never seen by a reader: it asks anew
	errNotKept   = errors.New("the cache has no room, or its disk is too slow")
	errSilent    = errors.New("the under file system stopped responding")
	errRetired   = errors.New("its mount point was changed")
	errLarge     = errors.New("the file would take too much of the cache")
	errTight     = errors.New("the cache refused bytes a moment ago")
)

// readError has a message for users, and operation, path and errno for programs.
type readError struct {
	text string
	at   *fs.PathError
}

func (e *readError) Error() string { return e.text }
func (e *readError) Unwrap() error { return e.at }

func readErrorf(path string, errno syscall.Errno, format string, args ...any) error {
	return &readError{fmt.Sprintf(format, args...), &fs.PathError{Op: "read", Path: path, Err: errno}}
}

// sourceGone: the under file system no longer has the version that the reader opened.
func sourceGone(path string, err error) error {
	return readErrorf(path, syscall.ESTALE, "file changed in UFS since open: %s: %v", path, err)
}

// sourceFailed: the under file system returned an error. It is an I/O error whatever its kind, so that readers do not
// mistake it for an error of this worker.
func sourceFailed(err error) error {
	errno := errnoOf(err)
	if errno != syscall.EACCES {
		errno = syscall.EIO
	}
	return readErrorf(placeOf(err, "the under file system"), errno, "cannot read from the under file system: %v", err)
}

// sourceLeftAlone: the under file system has answered nothing but failures, of which cause is the last.
func sourceLeftAlone(src *source, cause error) error {
	errno := cmp.Or(errnoOf(cause), syscall.EIO)
	where := strings.TrimSuffix(secrets.MaskURI(src.uri), "/") + "/" + src.GetName()
	return &fs.PathError{Op: "read", Path: where, Err: &ufs.Reason{
		Errno: errno, Text: fmt.Sprintf("the source keeps failing, and is tried again every %v: %s", src.breaker.Pause, strings.TrimSuffix(limit.WithoutPath(cause).Error(), ": "+errno.Error())),
	}}
}

// sourceSilent: the under file system sent no data in time.
func sourceSilent(src *source, err error, patience time.Duration) error {
	where := placeOf(err, src.GetPath())
	return readErrorf(where, syscall.EIO, "cannot read from the under file system: %s: no data for %v", where, patience)
}

// sourceCrowded: too many ranges of the source are being fetched, and this one waited too long.
func sourceCrowded(src *source, patience time.Duration) error {
	return readErrorf(src.GetPath(), syscall.EIO, "cannot read from the under file system: %s: too many reads of it are waiting, this one waited %v", src.GetPath(), patience)
}

// notKept: the cache refused data that the caller asked it to store.
func notKept(src *source, bytes int64) error {
	return readErrorf(src.GetPath(), syscall.ENOSPC, "cannot cache %s: the worker's cache has no room for %d bytes, or the file was freed meanwhile", src.GetPath(), bytes)
}

// placeOf returns the URL or path that an error names.
func placeOf(err error, otherwise string) string {
	var at *fs.PathError
	if errors.As(err, &at) && at.Path != "" {
		return at.Path
	}
	return otherwise
}

func errnoOf(err error) syscall.Errno {
	var errno syscall.Errno
	errors.As(err, &errno)
	return errno
}
