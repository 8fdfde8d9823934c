package ufs

import (
	"context"
	"iter"
)

// ListPage is some entries of a source's listing. Among themselves they are in any order.
type ListPage struct {
	Entries []Info
	Last    bool
}

// Pager is an ability of a source whose listings are sorted, as the package describes.
type Pager interface {
	// ListPages is [UFS.List], or with flat [Flat.ListAll], as its pages arrive. It leaves out the keys up to after, which is a path
	// below the directory. The directories that contain after are then incomplete. It fails with ENOTSUP if it cannot start there.
	ListPages(ctx context.Context, name, after string, flat bool) iter.Seq2[ListPage, error]
}
