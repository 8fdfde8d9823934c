package master

import (
	"context"
	"net/url"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/sessions"

	"google.golang.org/grpc"
)

const expectedProperty = "goosefs.master.mount.table.expected"

// expectedMounts makes callers wait for the sources that somebody is about to attach, as the operator does after a master has lost its
// journal. Without its source a path would look empty, or absent.
//
// A path is awaited from the start of the process until it has been a mount once, or leaves the configuration. So the list only shrinks,
// and neither a later unmount nor a new source that fails holds up running programs.
type expectedMounts struct {
	mu      sync.Mutex // held to change the list
	awaited atomic.Pointer[[]string]
}

// expectedPaths decodes the values of the property.
func expectedPaths(values []string) (paths []string) {
	for _, value := range values {
		if decoded, err := url.PathUnescape(value); err == nil {
			value = decoded
		}
		paths = append(paths, path.Clean("/"+value))
	}
	return paths
}

// drop stops waiting for some paths, and returns the others.
func (e *expectedMounts) drop(over func(path string) bool) []string {
	if len(*e.awaited.Load()) == 0 {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	left := slices.DeleteFunc(slices.Clone(*e.awaited.Load()), over)
	e.awaited.Store(&left)
	return left
}

func (e *expectedMounts) missing(store *metastore.Store) []string {
	return e.drop(func(p string) bool {
		m := store.MountAt(p)
		return m.ID != 0 && m.Path == p
	})
}

// follow notices the mounts also while nobody calls.
func (e *expectedMounts) follow(ctx context.Context, store *metastore.Store) {
	for len(e.missing(store)) > 0 && retry.Sleep(ctx, time.Second) {
	}
}

// admit returns an error that makes the client ask again, if the answer to a request depends on a missing source.
func (e *expectedMounts) admit(store *metastore.Store, req any) error {
	missing := e.missing(store)
	if len(missing) == 0 {
		return nil
	}
	scope, makesDir := sessions.RecallScopeOf(req), false
	switch req.(type) {
	case *pb.MountPRequest, *pb.UnmountPRequest, *pb.UpdateMountPRequest, *clusterpb.DiscardMountRequest,
		*clusterpb.BacklogRequest, *clusterpb.ResolveRequest:
		return nil
	case *pb.CreateDirectoryPRequest:
		makesDir = true // as for a mount below it
	}
	for _, p := range scope.Paths {
		p = path.Clean(p)
		for _, mount := range missing {
			waits := metastore.PathWithin(p, mount) && !(makesDir && p == "/")
			if p != mount && metastore.PathWithin(mount, p) && !makesDir { // the entry of a directory above it may be told, since mounts of other sources need it
				r, _ := store.Resolve(p)
				waits = scope.Reach != metastore.ReachEntry || r.Inode == nil
			}
			if waits {
				return wire.NotReady("the source of " + mount + " is not attached yet")
			}
		}
	}
	return nil
}

func (e *expectedMounts) serverOptions(store *metastore.Store) []grpc.ServerOption {
	return checkingRequests(func(_ context.Context, req any) error { return e.admit(store, req) })
}
