package client

import (
	"context"

	"goosefs/internal/wire/clusterpb"
)

// LoadTree has the masters look at all that is below a directory at once, if its under file system lists a tree as fast as a
// directory. Listings with a negative MaxAge then tell what was found. It is false if each directory is to be looked at.
func (f *FS) LoadTree(ctx context.Context, path string, o StatOptions) (loaded bool, err error) {
	req := &clusterpb.LoadTreeRequest{Path: path, SyncIntervalMs: o.syncIntervalMs()}
	reply, err := clusterpb.NewClusterClient(f.toLeader("list", path)).LoadTree(ctx, req)
	return reply.GetLoaded(), err
}
