package ufs

import (
	"context"
	"time"
)

// Trees is an ability of a bucket. It serves the pending removals of directories that journal formats up to 7 have stored, which name a
// time in place of versions.
//
// next is called at the beginning and then about every thousand objects, with the number of those that are done. Its error ends the call.
type Trees interface {
	Flat

	// RemoveTree removes a directory with all that is in it, but for what is newer than a time, if that is not zero, and,
	// unless hidden, what no listing shows. That nothing is there is fine.
	RemoveTree(ctx context.Context, name string, newest time.Time, hidden bool, next func(done int) error) error
}
