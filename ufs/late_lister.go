package ufs

import (
	"context"
	"time"
)

// ListingLag is how long after a change a listing is not trusted to show it. No vendor documents a bound.
const ListingLag = 5 * time.Minute

// LateLister is an ability of a UFS whose listings may lag behind its objects. Such a UFS corrects its listings for the changes
// that were made through it. It knows nothing of those that another process made, such as a former leader: for [ListingLag] after
// it takes over, the caller has to say which names it knows.
type LateLister interface {
	// ListsLate reports whether the store is known to lag. If not, the other methods need not be called.
	ListsLate() bool

	// Recheck has the next listings look up these names one by one, whether the store lists them or not. The name of a directory
	// ends in a slash. It does not ask the store.
	Recheck(names ...string)

	// TakeChanged returns the names that requests have changed, or may have, since the last call. They are what a successor has to
	// Recheck. The first call starts the collection.
	TakeChanged() []string

	// Exists reports whether the store has a file or a directory, without taking a listing as proof.
	Exists(ctx context.Context, name string, dir bool) (bool, error)
}
