package wire

import (
	"context"
	"hash/crc32"

	"google.golang.org/grpc/metadata"
)

// MaxLeasedNames is the number of entries of the largest directory whose names are leased (clusterpb.NameLease).
const MaxLeasedNames = 1 << 17

// NameHash stands for a name in a lease.
func NameHash(name string) uint32 { return crc32.ChecksumIEEE([]byte(name)) }

// clientKey is the metadata of a call that [AsClient] makes. Official clients never send it.
const clientKey = "goosefs-client"

// AsClient makes a call say which client it comes from. That client takes note of the names that the call adds, so its leases go on.
func AsClient(ctx context.Context, id string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, clientKey, id)
}

// ClientOf is what the caller of a server's handler gave to [AsClient]; empty if it did not.
func ClientOf(ctx context.Context) string {
	if ids := metadata.ValueFromIncomingContext(ctx, clientKey); len(ids) > 0 {
		return ids[0]
	}
	return ""
}

// quietKey is the metadata of a call that [Quietly] makes.
const quietKey = "goosefs-quiet"

// Quietly makes a call that makes, changes or removes one path say that its client ([AsClient]) needs no invalidation for that.
func Quietly(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, quietKey, "1")
}

// IsQuiet says whether the caller of a server's handler used [Quietly].
func IsQuiet(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, quietKey)) > 0
}
