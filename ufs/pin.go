package ufs

import "context"

// Pinner is an ability of a UFS whose URI does not say all that a mount shows: it may name a branch that moves, or a file as well as a directory.
type Pinner interface {
	// Pin returns the options with which any process opens what the URI means now. They are stored with the mount
	// when it is made, and never change.
	Pin(ctx context.Context) (options map[string]string, err error)
}
