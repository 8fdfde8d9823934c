package jobs

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/wire/pb"
)

// persisted reports whether a file's bytes can be had from its under file system.
func persisted(n metastore.Inode) bool { return n.Persistence == metastore.Persisted && n.Completed }

// writesThrough reports whether a write type puts the file into the under file system before it is complete.
func writesThrough(t pb.WritePType) bool {
	return t == pb.WritePType_CACHE_THROUGH || t == pb.WritePType_THROUGH
}

// isWriteThrough reports whether a file is being written with such a type.
func isWriteThrough(r metastore.Resolution) bool {
	return r.Inode != nil && !r.Inode.Completed && r.Inode.Persistence == metastore.ToBePersisted && r.Mount.ID != 0
}

// within reports whether p lies below dir.
func within(p, dir string) bool {
	return p != dir && strings.HasPrefix(p, strings.TrimSuffix(dir, "/")+"/")
}

func pathErr(op, p string, errno syscall.Errno) *fs.PathError {
	return &fs.PathError{Op: op, Path: p, Err: errno}
}

func linkError(op, p, target string) error {
	return &metastore.Error{Text: p + " is a symbolic link to " + target + ": use the path of its target", Err: pathErr(op, p, syscall.EINVAL)}
}

func errnoOf(err error) syscall.Errno {
	errno, _ := errors.AsType[syscall.Errno](err)
	return errno
}

// isGone reports whether an error says that there is no such path.
func isGone(err error) bool { return errnoOf(err) == syscall.ENOENT || errnoOf(err) == syscall.ENOTDIR }

// refused reports whether an error says that the namespace will not have a command, now or later.
func refused(err error) bool {
	_, said := errors.AsType[*metastore.Error](err)
	return said
}

// pause returns after d, or false when ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
