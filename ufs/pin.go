package ufs

import "context"

// Pinner is an ability of a UFS whose URI may name something that moves, such as a branch, while a mount must show one state.
type Pinner interface {
	// Pin returns the options with which any process opens the state that this UFS shows. They are stored with the mount
	// when it is made, and never change.
	Pin(ctx context.Context) (options map[string]string, err error)
}
