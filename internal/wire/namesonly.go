package wire

import (
	"context"

	"google.golang.org/grpc/metadata"
)

// FORMERLY Package namesonly is how a mount asks for a listing of which it needs only the names. The leader may then answer with placeholders,
// which cost no request to a bucket.

// The file ids of placeholders. Of those, only name, path and being a directory mean something.
const (
	TypedName   = -1 // a directory or a regular file
	UntypedName = -2 // a regular file or a symbolic link
)

const namesOnlyHeader = "goosefs-names-only"

// NamePlaceholder reports whether a file id is that of a placeholder.
func NamePlaceholder(id int64) bool { return id == TypedName || id == UntypedName }

// AskNamesOnly returns a context whose listings may have placeholders.
func AskNamesOnly(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, namesOnlyHeader, "true")
}

// NamesOnlyAsked reports whether the client of a call takes placeholders.
func NamesOnlyAsked(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, namesOnlyHeader)) > 0
}
