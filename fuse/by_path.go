package fuse

import (
	"context"
	"errors"
	"syscall"

	"goosefs/fuse/names"
	"goosefs/internal/client"
)

// The kernel asks about nodes, and most calls to the masters take paths. A node may be moved while such a call is on its way. So the call
// says which node it means, and is made again with the new path.

// moveTries bounds how often one request follows a node that others keep moving.
const moveTries = 100

// placed is the node's path, which is asked for if it is not known. ESTALE says that it has none in this mount.
func (n node) placed(ctx context.Context) (string, error) {
	for range moveTries { // a directory above it may be moved while the mount finds its way there
		if at := n.path(); at != "" {
			return at, nil
		}
		if err := n.relocate(ctx); err != nil {
			return "", err
		}
	}
	return "", syscall.ESTALE
}

// relocate asks where the node is.
func (n node) relocate(ctx context.Context) error {
	info, err := n.locate(ctx)
	if err == nil && !n.m.shows(info) {
		return syscall.ESTALE
	}
	return err
}

// shows says whether something has a name below the mount's root.
func (m *view) shows(info client.Info) bool {
	return !info.Gone && info.Path != m.opts.Root && below(info.Path, m.opts.Root)
}

// byPaths makes a call with the paths of some nodes, in their order. A bare ESTALE says that one of them has none any more.
func (m *view) byPaths(ctx context.Context, nodes []node, call func(ctx context.Context, paths []string) error) error {
	paths := make([]string, len(nodes))
	for range moveTries {
		expecting := ctx
		for i, n := range nodes {
			var err error
			if paths[i], err = n.placed(ctx); err != nil {
				return err
			}
			if n.numbered() {
				expecting = client.Expect(expecting, paths[i], n.number())
			}
		}
		if err := call(expecting, paths); !errors.Is(err, client.ErrMoved) {
			return err
		}
		for _, n := range nodes {
			if err := n.relocate(ctx); err != nil {
				return err
			}
		}
	}
	return syscall.EBUSY
}

// byPath makes a call with the node's path.
func (n node) byPath(ctx context.Context, call func(ctx context.Context, at string) error) error {
	return n.m.byPaths(ctx, []node{n}, func(ctx context.Context, paths []string) error { return call(ctx, paths[0]) })
}

// changeByPath is byPath for a change of the node itself. If it has just lost its last name and is open, nothing is left to be changed:
// the masters keep only its bytes.
func (n node) changeByPath(ctx context.Context, call func(ctx context.Context, at string) error) error {
	err := n.byPath(ctx, call)
	switch gone := err == syscall.ESTALE || errnoOf(err) == syscall.ENOENT; {
	case !gone:
		return err
	case n.isOpen():
		return nil
	}
	return syscall.ESTALE // the program may have reached it by a name that means another file by now
}

// byName makes a call with the path of a name in directory n, and gives the path that it had last; empty if no call was made.
func (n node) byName(ctx context.Context, name string, call func(ctx context.Context, at string) error) (at string, err error) {
	err = n.byPath(ctx, func(ctx context.Context, dir string) error {
		at = names.Child(dir, name)
		if err := n.m.subscribe(ctx, dir); err != nil {
			return err
		}
		n.m.aboutToChange(ctx, at)
		return call(ctx, at)
	})
	return at, err
}

// statName asks what has a name in directory n.
func (n node) statName(ctx context.Context, name string) (info client.Info, at string, err error) {
	at, err = n.byName(ctx, name, func(ctx context.Context, at string) (err error) {
		info, err = n.m.tree.Stat(ctx, at, client.StatOptions{})
		return err
	})
	return info, at, err
}
