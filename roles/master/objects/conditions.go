package objects

import (
	"context"
	"path"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/writeback"
	"goosefs/ufs"
)

// The source decides the condition of a put or a removal, whatever the write type is:
//
//  1. The request waits for the pending changes of its path, and compares the path with the source.
//  2. If that version meets the condition, the command is held, and the source is changed only if it has exactly that version.
//  3. The namespace follows a winner. A loser compares again, to learn which answer it gets.

// awaitSource returns when the source has followed the changes of a path. One of them may be an earlier try of the caller's request.
func (s *Service) awaitSource(ctx context.Context, p string) error {
	p = path.Clean(p)
	return explainParked(p, s.core.WithLog(func(l *writeback.Log) error { return l.AwaitPath(ctx, s.core.Store.MountAt(p), p) }))
}

// matches reports whether a file has an ETag, or "*". That of its bucket counts too: the client may have it from another endpoint.
func (s *Service) matches(ctx context.Context, r metastore.Resolution, etag string) bool {
	if etag == "*" || etag == describeObject(r.Inode).GetEtag() {
		return true
	}
	var stored string
	_, _ = s.bucket(ctx, r.Mount, func(_ context.Context, b ufs.HeaderKeeper) error { // if it cannot be opened, the comparison has failed
		stored = b.ETagOf(ufs.Version(r.Inode.Version))
		return nil
	})
	return etag == stored
}

func errCondition(op, p string) error {
	return metastore.NewError(op, p, syscall.EALREADY, "%s does not meet the condition of the request", p)
}

// errOvertaken is for a request that another writer has come before, and whose condition holds by now. Unless any version meets that, it did
// not hold at the time.
func errOvertaken(op, p string, anyVersion bool) error {
	if !anyVersion {
		return errCondition(op, p)
	}
	return metastore.NewError(op, p, syscall.EBUSY, "Another program has just written %s: try again", p)
}
