package wire

import (
	"context"

	"google.golang.org/grpc/metadata"
)

const cacheOnlyKey = "goosefs-cache-only"

// CacheOnly is a context whose writes of blocks are MUST_CACHE, so that a worker may keep them in memory. Official clients do not tell
// workers the write type: what they write goes to a disk.
func CacheOnly(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, cacheOnlyKey, "1")
}

// IsCacheOnly says of a write that is served that it may stay in memory.
func IsCacheOnly(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, cacheOnlyKey)) > 0
}
