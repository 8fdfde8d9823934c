package wire

import (
	"context"
	"slices"
	"strconv"

	"google.golang.org/grpc/metadata"
)

// clientKey is the metadata of a call that [AsClient] makes. Official clients never send it.
const clientKey = "goosefs-client"

// AsClient makes a call say which client it comes from. Its mount is not waited for, and its changes keep their order.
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

// WithQuiet makes [IsQuiet] true of a handler's context if quiet is, for calls that say so in their requests.
func WithQuiet(ctx context.Context, quiet bool) context.Context {
	if !quiet {
		return ctx
	}
	said, _ := metadata.FromIncomingContext(ctx)
	return metadata.NewIncomingContext(ctx, metadata.Join(said, metadata.Pairs(quietKey, "1")))
}

const doomedKey = "goosefs-doomed"

// WithDoomed makes a call that takes a name away say that its client opens the file with a number no more, and has told the leader
// whether it has it open.
func WithDoomed(ctx context.Context, number int64) context.Context {
	return metadata.AppendToOutgoingContext(ctx, doomedKey, strconv.FormatInt(number, 10))
}

// HasDoomed says whether the caller of a server's handler used [WithDoomed] with a number.
func HasDoomed(ctx context.Context, number int64) bool {
	return slices.Contains(metadata.ValueFromIncomingContext(ctx, doomedKey), strconv.FormatInt(number, 10))
}
