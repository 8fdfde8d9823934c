package client

import (
	"context"

	"goosefs/wire/clusterpb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// LoadTree has the masters look at all that is below a directory at once, if its under file system lists a tree as fast as a
// directory. Listings with a negative MaxAge then tell what was found. It is false if each directory is to be looked at.
func (f *FS) LoadTree(ctx context.Context, path string, o StatOptions) (loaded bool, err error) {
	req := &clusterpb.LoadTreeRequest{Path: path, SyncIntervalMs: o.syncIntervalMs()}
	return callLeader(ctx, f, "list", path, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		reply, err := clusterpb.NewClusterClient(conn).LoadTree(ctx, req)
		if status.Code(err) == codes.Unimplemented {
			return false, nil // by a master of an earlier version
		}
		return reply.GetLoaded(), err
	})
}
