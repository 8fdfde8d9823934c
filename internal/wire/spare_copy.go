package wire

import (
	"context"

	"google.golang.org/grpc/metadata"
)

const spareCopyKey = "goosefs-spare-copy"

// SpareCopy is a context whose writes of blocks go to another worker too. This one evicts them first, once the file is stored.
func SpareCopy(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, spareCopyKey, "1")
}

// IsSpareCopy reports whether a write that is served is of a [SpareCopy].
func IsSpareCopy(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, spareCopyKey)) > 0
}
