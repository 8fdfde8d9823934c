package core

import (
	"context"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
)

// A mount calls by path for a program that means an open file or its working directory. That may be moved while the call is on its way,
// and another may take its name. So the call says what it takes the path for ([wire.Expect]), and is sent back with EREMCHG.

// CheckExpected fails if something that the caller expects at a path is elsewhere, or if another directory is there.
func (co *Core) CheckExpected(ctx context.Context) error {
	for _, e := range wire.ExpectedBy(ctx) {
		r, err := co.Store.Resolve(e.Path)
		if err != nil || r.Inode != nil && r.Inode.FileNumber() == e.Number {
			continue
		}
		if _, err := co.Store.File(e.Number); err != nil && (r.Inode == nil || !r.Inode.Dir) {
			continue // it is gone, or is a new file that has lost its name to another before the masters heard of it
		}
		// The answer tells what is not at the path, so the caller must be allowed to look there.
		if err := co.Rights.Allow(ctx, &pb.GetStatusPRequest{Path: &e.Path}); err == nil || metastore.IsGone(err) {
			return &metastore.Error{Text: e.Path + " has been moved", Err: metastore.PathError("resolve", e.Path, syscall.EREMCHG)}
		}
	}
	return nil
}
