package wire

import (
	"context"

	"google.golang.org/grpc/metadata"
)

const waitForRoomKey = "goosefs-wait-for-room"

// WaitForRoom is a context whose writes of blocks wait at a full worker while the under file systems make room. It is for writers that
// cannot send their bytes again.
func WaitForRoom(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, waitForRoomKey, "1")
}

// WaitsForRoom reports whether a write that is served has asked for that.
func WaitsForRoom(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, waitForRoomKey)) > 0
}
