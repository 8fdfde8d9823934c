package writeback

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"goosefs/internal/secrets"
	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/link"
)

// verdict is what a failed try says about the next one.
type verdict uint8

const (
	passing    verdict = iota // it may succeed; this one may have had its effect
	later                     // nothing was tried: something else has to happen first
	conflict                  // somebody else has changed the name
	refused                   // the store will say the same
	lost                      // the bytes are gone
	unverified                // a record of a backup does not fit the store
	superseded                // the put was stopped, and the store has none of it
)

// judged is an error that knows its verdict.
type judged struct {
	error
	verdict verdict
}

func (e judged) Unwrap() error { return e.error }

// judge decides what an error of a store means.
func judge(r *metastore.Record, err error) verdict {
	if known, ok := errors.AsType[judged](err); ok {
		return known.verdict
	}
	if ufs.Retryable(err) {
		return passing
	}
	switch ufs.Errno(err) {
	case syscall.EEXIST, syscall.ESTALE, syscall.ENOTDIR, syscall.EISDIR, syscall.ENOTEMPTY:
		return conflict
	case syscall.ENOENT:
		if r.Kind == metastore.Move || r.Kind == metastore.Remove && r.Conditional {
			return conflict
		}
	}
	if ufs.Refused(err) {
		return refused
	}
	return passing
}

func errorf(path string, errno syscall.Errno, format string, args ...any) error {
	return &metastore.Error{Text: fmt.Sprintf(format, args...), Err: &fs.PathError{Op: "persist", Path: path, Err: errno}}
}

// forCallers words the error of a try for a caller of the master. A store that is slow or away is EIO: it must not look like a busy
// master.
func forCallers(r *metastore.Record, path string, err error) error {
	if worded, ok := errors.AsType[*metastore.Error](err); ok {
		return worded
	}
	switch v, errno := judge(r, err), ufs.Errno(err); {
	case errno == syscall.EEXIST && r.Kind == metastore.Put && r.Held == "":
		return errorf(path, errno, "another program has written %s in the under file system; both versions are kept: to choose one, run goosefs fs resolve %s", path, path)
	case errno == syscall.EEXIST && r.Kind == metastore.Mkdir:
		return errorf(path, syscall.ENOTDIR, "%s already exists in the under file system, and is not a directory", path)
	case errno == syscall.EEXIST:
		return errorf(path, errno, "%s already exists in the under file system, and goosefs did not create it", path)
	case errno == syscall.ESTALE && v == conflict:
		return errorf(path, errno, "another program has changed the file in the under file system: %v", err)
	case v == passing && errno != syscall.ENOSPC && errno != syscall.EDQUOT:
		return errorf(path, syscall.EIO, "%v", err)
	default:
		return errorf(path, errno, "%v", err)
	}
}

// stopped is why nothing may be written to a mount; nil if it may.
func stopped(m metastore.Mount) error {
	switch {
	case m.ID == 0:
		return errorf("", syscall.ENOENT, "the under file system has been unmounted")
	case m.Options[link.NoAccess] != "":
		return errorf(m.Path, syscall.EIO, "%v", link.Allowed(secrets.MaskURI(m.UFS), m.Options))
	case m.ReadOnly:
		return errorf(m.Path, syscall.EROFS, "the mount %s is read-only", m.Path)
	}
	return nil
}
