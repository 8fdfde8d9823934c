package listing

import (
	"context"
	"iter"

	"goosefs/ufs"
)

// Page is some entries of a source's listing. Among themselves they are in any order.
type Page struct {
	Entries []ufs.Info
	Last    bool
}

// Pager is an ability of a source whose listings are sorted, as the package describes.
type Pager interface {
	// ListPages is [ufs.UFS.List], or with flat [ufs.Flat.ListAll], as its pages arrive. It leaves out the keys up to after, which is a path
	// below the directory. The directories that contain after are then incomplete. It fails with ENOTSUP if it cannot start there.
	ListPages(ctx context.Context, name, after string, flat bool) iter.Seq2[Page, error]
}
