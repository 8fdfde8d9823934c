// Package namesonly is how a mount asks for a listing of which it needs only the names. The leader may then answer with placeholders,
// which cost no request to a bucket.
package namesonly

import (
	"context"

	"google.golang.org/grpc/metadata"
)

// The file ids of placeholders. Of those, only name, path and being a directory mean something.
const (
	Typed   = -1 // a directory or a regular file
	Untyped = -2 // a regular file or a symbolic link
)

const header = "goosefs-names-only"

// Placeholder reports whether a file id is that of a placeholder.
func Placeholder(id int64) bool { return id == Typed || id == Untyped }

// Ask returns a context whose listings may have placeholders.
func Ask(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, header, "true")
}

// Asked reports whether the client of a call takes placeholders.
func Asked(ctx context.Context) bool { return len(metadata.ValueFromIncomingContext(ctx, header)) > 0 }
